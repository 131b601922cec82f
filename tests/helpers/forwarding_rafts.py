"""docs/my_raft.py with followers that forward requests, in several styles: sound, or with a mistake of §8."""

from typing import NamedTuple

from planted_rafts import Variant


class Style(NamedTuple):
    """The choices that §8 leaves to a program. None of them is a mistake."""

    # The types of a forwarded request and of its answer.
    request: str
    answer: str
    # A follower waits so many seconds for the answer, and sends a request so often at most.
    timeout: float
    tries: int
    # Who answers the client: the "leader", the "follower" when the leader tells it, or the follower from its own "log".
    answers: str
    # The shortest election timeout. A leader steps down if no majority replies for `lonely` times as long.
    election: float
    lonely: float
    # Whether a command is a list, like ["write", 1000, 5], and not the client's request.
    as_list: bool = False


STYLES = {
    "forward": Style("forward", "forward_reply", 0.3, 2, "follower", election=0.15, lonely=1.5),
    "relay": Style("relay", "relayed", 1.0, 3, "follower", election=0.3, lonely=1, as_list=True),
    "submit": Style("submit", "submit_ack", 0.3, 5, "leader", election=0.15, lonely=1),
    "propose": Style("propose", "", 1.0, 2, "log", election=0.5, lonely=2),
    "proxy": Style("proxy", "proxy_ok", 1.0, 2, "leader", election=1.0, lonely=1),
}

FORWARDING_SERVER = """
class Server(Server):
    def __init__(self, node_id, node_ids):
        super().__init__(node_id, node_ids)
        self.leader, self.heard, self.waiting, self.executed = None, {}, [], {}

    def reset_timer(self):
        self.deadline = time.monotonic() + STYLE["election"] * (0.25 if self.role == "leader" else random.uniform(1, 2))

    def time_out(self):
        now = time.monotonic()
        if self.role != "leader":
            self.leader = None
        elif self.log[-1]["term"] != self.current_term:
            self.leader, self.heard = self.id, dict.fromkeys(self.others, now)
            self.log.append({"term": self.current_term})
        elif sum(now - at < STYLE["lonely"] * STYLE["election"] for at in self.heard.values()) < len(self.others) / 2:
            self.role, self.leader = "follower", None
            return self.reset_timer()
        super().time_out()

    def append_entries(self, sender, term, **fields):
        if term == self.current_term:
            self.leader = sender
        super().append_entries(sender, term, **fields)

    def append_entries_reply(self, sender, term, **fields):
        if term == self.current_term:
            self.heard[sender] = time.monotonic()
        super().append_entries_reply(sender, term, **fields)

    def receive(self, sender, body):
        if "term" in body:
            super().receive(sender, body)
        elif body["type"] == STYLE["request"]:
            self.lead(body["job"])
        elif body["type"] == STYLE["answer"]:
            self.finish(body["name"], body["result"])
        elif self.leader is None:
            self.send(sender, "error", code=11, in_reply_to=body["msg_id"])
        else:
            asked = {"client": sender, "id": body.pop("msg_id"), "via": self.id}
            asked["command"] = list(body.values()) if STYLE["as_list"] else body
            self.waiting.append({"asked": asked, "due": 0, "tries": 0})
        for each in [each for each in self.waiting if time.monotonic() >= each["due"]]:
            self.forward(each)

    def forward(self, waiting):
        asked = waiting["asked"]
        if waiting["tries"] == STYLE["tries"]:
            self.waiting.remove(waiting)
            self.send(asked["client"], "error", code=0, in_reply_to=asked["id"])
        elif self.leader is not None:
            waiting["name"] = f"{asked['client']}/{asked['id']}"
            waiting["due"], waiting["tries"] = time.monotonic() + STYLE["timeout"], waiting["tries"] + 1
            if self.leader == self.id:
                waiting["tries"] = STYLE["tries"]
                self.lead({**asked, "name": waiting["name"]})
            else:
                self.send(self.leader, STYLE["request"], job={**asked, "name": waiting["name"]})

    def lead(self, job):
        if self.role == "leader":
            self.log.append({"term": self.current_term, "job": job})

    def apply(self, term, job=None):
        if job is not None:
            if job["name"] not in self.executed:
                self.executed[job["name"]] = self.execute(job)
            self.tell(job, self.executed[job["name"]])

    def words(self, job):
        return job["command"] if STYLE["as_list"] else list(job["command"].values())

    def execute(self, job):
        type, key, *values = self.words(job)
        if type != "write" and key not in self.store:
            return {"type": "error", "code": 20}
        if type == "read":
            return {"type": "read_ok", "value": self.store[key]}
        if type == "cas" and self.store[key] != values[0]:
            return {"type": "error", "code": 22}
        self.store[key] = values[-1]
        return {"type": f"{type}_ok"}

    def tell(self, job, result):
        if job["via"] == self.id:
            self.finish(job["name"], result)
        elif self.role == "leader" and STYLE["answers"] != "log":
            self.send(job["via"], STYLE["answer"], name=job["name"], result=result)
            if STYLE["answers"] == "leader":
                self.send(job["client"], in_reply_to=job["id"], **result)

    def finish(self, name, result):
        for each in [each for each in self.waiting if each.get("name") == name]:
            self.waiting.remove(each)
            if STYLE["answers"] != "leader" or self.role == "leader":
                self.send(each["asked"]["client"], in_reply_to=each["asked"]["id"], **result)


"""
APPENDS = 'self.log.append({"term": self.current_term, "job": job})'
MISTAKES_OF_SECTION_8 = {
    # It waits for its no-op, so a new leader's answers are right, and only those of a deposed one are stale.
    "reads its own state": Variant(
        {
            APPENDS: f"""if self.words(job)[0] == "read" and self.log[self.commit_index]["term"] == self.current_term:
                return self.tell(job, self.execute(job))
            {APPENDS}"""
        },
        "S8.8",
    ),
    "forwards under a new name": Variant({"/{asked['id']}": "/{asked['id']}/{waiting['tries']}"}, "S8.5"),
}


def forwarding_raft(style: str, mistake: str = "") -> Variant:
    """Return the program in this style, with this mistake or with none. It neither prints nor saves its state."""
    planted = MISTAKES_OF_SECTION_8[mistake] if mistake else Variant({})
    changes = {
        "if state != self.shown:": "if False:",
        "def watch_timer": f"STYLE = {STYLES[style]._asdict()}\n{FORWARDING_SERVER}def watch_timer",
    }
    return planted._replace(changes={**changes, **planted.changes})
