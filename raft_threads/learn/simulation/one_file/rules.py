"""What the seven rules of threads say. Reports name them; the rule book has their reasons (`rules/book/threads.py`)."""

SAYS = {
    "T1": "Hold the lock whenever you read or change the state.",
    "T2": "Check and act under one lock.",
    "T3": "Never wait for the network while you hold the lock.",
    "T4": "After you retake the lock, assume that everything has changed.",
    "T5": "Wait in a loop.",
    "T6": "Notify every thread that might be waiting for your change.",
    "T7": "Let no peer hold up another.",
}
