"""Small programs on sockets, time, threads and files. Each returns what it saw, which depends on no schedule.

test_one_file_stand_ins.py imports this file, and also runs it as a one-file server, where its imports are simulated.
"""

import contextvars
import datetime
import gzip
import io
import math
import os
import pathlib
import pickle
import queue
import sched
import select
import selectors
import shutil
import socket
import socketserver
import tempfile
import threading
import time
import traceback
from concurrent.futures import Future

# Long enough for a real thread to be late, short enough to wait for (seconds).
SHORT = 0.01
# How many attempts a program makes, SHORT seconds apart, before it reports that nothing has happened.
ATTEMPTS = 2000
PROGRAMS = {}


def program(function):
    PROGRAMS[function.__name__] = function
    return function


def outcome(call, *arguments, **more):
    """Return the result of `call`, or the kind of its error, as far as all systems agree on that."""
    try:
        return call(*arguments, **more)
    except (ConnectionRefusedError, BlockingIOError, FileNotFoundError, FileExistsError) as error:
        return type(error).__name__
    except ConnectionError:
        return "broken connection"
    except TimeoutError:
        return "timeout"
    except Exception as error:
        return type(error).__name__


def complaint(call, *arguments, **more):
    try:
        call(*arguments, **more)
    except Exception as error:
        return f"{type(error).__name__}: {error}"


def first_error_of(call):
    for _ in range(ATTEMPTS):
        if error := outcome(call):
            return error
        time.sleep(SHORT)


def connected_pair():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return socket.create_connection(listener.getsockname()), listener.accept()[0]


# Sockets


@program
def bytes_arrive_in_order_and_then_the_end():
    near, far = connected_pair()
    with near:
        near.sendall(b"abcde")
    with far:
        return far.recv(2), far.recv(2, socket.MSG_PEEK), far.recv(9), far.recv(9)


@program
def only_the_first_send_to_a_closed_peer_succeeds():
    near, far = connected_pair()
    far.close()
    with near:
        return near.recv(1), near.send(b"x"), first_error_of(lambda: near.sendall(b"x"))


@program
def a_file_that_sends_as_it_closes_notices_a_closed_peer():
    def send():
        with near.makefile("wb") as file:
            file.write(b"x")

    near, far = connected_pair()
    far.close()
    with near:
        return first_error_of(send)


@program
def a_connection_that_was_never_accepted_breaks_when_the_listener_closes():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        near = socket.create_connection(listener.getsockname())
    with near:
        return first_error_of(lambda: near.sendall(b"x"))


@program
def a_peer_that_only_stops_sending_still_receives():
    near, far = connected_pair()
    with near, far:
        far.shutdown(socket.SHUT_WR)
        return near.recv(1), [(near.send(b"x"), far.recv(1)) for _ in range(3)], outcome(far.send, b"x")


@program
def a_file_keeps_its_closed_socket_open():
    near, far = connected_pair()
    with near, far.makefile("rb") as file:
        far.close()
        return [(near.send(b"x\n"), file.readline()) for _ in range(3)]


@program
def a_socket_with_nothing_to_read_times_out_or_does_not_block():
    near, far = connected_pair()
    with near, far:
        near.settimeout(SHORT)
        far.setblocking(False)
        return outcome(near.recv, 1), outcome(far.recv, 1), outcome(near.sendall, "text")


@program
def objects_pass_through_the_files_of_sockets():
    near, far = connected_pair()
    with near, near.makefile("wb") as file:
        pickle.dump([1] * 999, file)
        pickle.dump(2, file)
    with far, far.makefile("rb") as file:
        return len(pickle.load(file)), pickle.load(file), outcome(pickle.load, file)


@program
def select_tells_which_socket_has_bytes():
    near, far = connected_pair()
    with near, far, selectors.DefaultSelector() as selector:
        selector.register(far, selectors.EVENT_READ, "far")
        before = select.select([near, far], [], [], SHORT)[0], selector.select(SHORT)
        near.sendall(b"x")
        return before, select.select([near, far], [], [])[0] == [far], [key.data for key, _ in selector.select()]


@program
def a_socketserver_answers_and_shuts_down():
    class Echo(socketserver.StreamRequestHandler):
        def handle(self):
            self.wfile.write(self.rfile.readline().upper())

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo) as server:
        serving = threading.Thread(target=server.serve_forever, args=[SHORT])
        serving.start()
        with socket.create_connection(server.server_address) as near, near.makefile("rb") as file:
            near.sendall(b"hello\n")
            answer = file.read()
        server.shutdown()
        serving.join()
    return answer


# Time


def passes_deadlines(wait, clock=time.monotonic, ticks_per_second=1):
    """Wait for the time that is left until `clock` is past a deadline, which at first it is exactly on."""
    readings = [clock()]
    for _ in range(3):
        deadline = readings[-1]
        while readings[-1] <= deadline:
            wait(max(0, deadline - readings[-1]) / ticks_per_second)
            readings.append(clock())
    time.sleep(0)
    readings.append(clock())
    return readings == sorted(readings)


@program
def a_deadline_passes_in_wait_for():
    changed = threading.Condition()
    with changed:
        return passes_deadlines(lambda left: changed.wait_for(lambda: False, left))


@program
def a_deadline_passes_in_the_get_of_a_queue():
    return passes_deadlines(lambda left: outcome(queue.Queue().get, timeout=left))


@program
def a_deadline_passes_in_select():
    near, far = connected_pair()
    with near, far:
        return passes_deadlines(lambda left: select.select([near], [], [], left))


@program
def a_deadline_in_whole_milliseconds_passes():
    def wait(left):
        outcome(queue.Queue().get, timeout=left)

    return passes_deadlines(wait, lambda: math.floor(time.monotonic() * 1000), ticks_per_second=1000)


@program
def all_clocks_tell_the_same_time():
    moment = datetime.datetime
    first, utc = time.time(), moment.utcnow().replace(tzinfo=datetime.UTC)
    readings = [time.time_ns() / 1e9, moment.now().timestamp(), moment.today().timestamp(), utc.timestamp()]
    last = time.time()
    return [first - 1 < each < last + 1 for each in readings], moment.utcnow().tzinfo, outcome(time.sleep, -1)


@program
def a_scheduler_calls_in_the_order_of_time():
    scheduler, called, now = sched.scheduler(), [], time.monotonic()
    scheduler.enterabs(now + 2 * SHORT, 1, called.append, ["second"])
    scheduler.enterabs(now + SHORT, 1, called.append, ["first"])
    scheduler.run()
    return called


# Threads


@program
def a_thread_rejects_wrong_arguments():
    wrong = complaint(threading.Thread, target=int, deamon=True), complaint(threading.Thread, int)
    return wrong, outcome(threading.Thread, None, int, "name", (), {}, True), outcome(threading.Timer, 1, int, daemon=1)


@program
def a_thread_gets_its_arguments_and_starts_only_once():
    got = {}
    thread = threading.Thread(None, got.update, "mine", [{"a": 1}], {"b": 2}, daemon=True)
    before = thread.ident, thread.is_alive(), outcome(thread.join)
    thread.start()
    thread.join()
    return before, got, thread.name, thread.daemon, thread.is_alive(), outcome(thread.start)


@program
def a_subclass_of_thread_runs_and_knows_itself():
    class Worker(threading.Thread):
        def __init__(self):
            super().__init__(daemon=True)
            self.seen, self.may_end = Future(), threading.Event()

        def run(self):
            self.seen.set_result((threading.current_thread() is self, outcome(self.join)))
            self.may_end.wait()

    worker = Worker()
    worker.start()
    worker.join(SHORT)
    seen = worker.seen.result(), worker.is_alive()
    worker.may_end.set()
    worker.join()
    return seen


@program
def a_timer_fires_unless_it_is_cancelled():
    fired = []
    timers = threading.Timer(SHORT, fired.append, ["soon"]), threading.Timer(1000, fired.append, ["late"])
    for timer in timers:
        timer.start()
    timers[1].cancel()
    for timer in timers:
        timer.join()
    return fired


@program
def a_traceback_names_the_line_that_raised():
    try:
        raise KeyError("x")
    except KeyError:
        return traceback.format_exc().splitlines()[2:], traceback.extract_stack()[-1].name


# Files


@program
def a_temporary_file_is_synced_and_replaces_another():
    pathlib.Path("state").write_bytes(b"old")
    with tempfile.NamedTemporaryFile(dir=".", delete=False) as file:
        file.write(b"new")
        file.flush()
        os.fsync(file.fileno())
    os.replace(file.name, "state")
    return pathlib.Path("state").read_bytes(), os.listdir(), os.path.getsize("state")


@program
def a_file_is_missing_until_it_is_made():
    before = outcome(open, "log", "rb"), outcome(os.remove, "log"), os.path.exists("log")
    with gzip.open("log", "xb") as file:
        file.write(b"x")
    shutil.copy("log", "copy")
    return before, outcome(open, "log", "xb"), sorted(os.listdir("."))


def folder_with_files():
    folder = pathlib.Path("data")
    (folder / "old").mkdir(parents=True)
    for name in ("a.log", "b.txt", "old/c.log"):
        (folder / name).write_text(name, encoding="utf-8")
    return folder


@program
def a_path_lists_its_folder():
    folder = folder_with_files()
    listings = folder.iterdir(), pathlib.Path().iterdir(), (folder / "old").absolute().iterdir()
    found = [sorted((each.name, each.is_absolute(), each.is_file()) for each in listing) for listing in listings]
    return found, outcome(lambda: list(pathlib.Path("nowhere").iterdir()))


@program
def a_path_finds_files_by_a_pattern():
    folder = folder_with_files()
    listings = folder.glob("*.log"), folder.rglob("*.log"), pathlib.Path().glob("*/*.txt"), folder.glob("*.none")
    return [sorted((str(each), each.read_bytes()) for each in listing) for listing in listings]


@program
def a_path_tells_what_kind_of_file_it_is():
    folder = folder_with_files()
    paths = folder, folder / "a.log", folder / "none"
    return [(each.info.exists(), each.info.is_file(), each.info.is_dir()) for each in paths]


@program
def a_path_copies_and_moves_files_and_folders():
    folder = folder_with_files()
    made = [(folder / "a.log").copy("a.copy"), folder.copy("all", preserve_metadata=True)]
    made += [(folder / "b.txt").copy_into("all/old"), (folder / "a.log").move("moved"), made[0].move_into(folder)]
    errors = [outcome(folder.copy, "all"), outcome((folder / "none").copy, "none")]
    files = sorted((str(each), each.read_bytes()) for each in pathlib.Path().rglob("*") if each.is_file())
    return list(map(str, made)), errors, files


@program
def folders_are_walked_copied_and_deleted():
    folder = folder_with_files()
    shutil.copytree("data", "all")
    shutil.copy2("data/a.log", "all/again")
    walks = os.walk("all"), os.walk("data", topdown=False), folder.walk(), os.walk("none")
    seen = [[(str(top), folders, sorted(files)) for top, folders, files in walk] for walk in walks]
    shutil.rmtree("all")
    return seen, os.listdir("."), os.path.samefile("data/a.log", "data/old/../a.log")


@program
def a_resolved_path_is_below_the_current_folder():
    file = folder_with_files() / "a.log"
    found = file.resolve(strict=True).relative_to(pathlib.Path.cwd().resolve())
    return str(found), outcome(pathlib.Path("none").resolve, strict=True)


@program
def all_clocks_tell_the_same_year():
    year = datetime.datetime.fromtimestamp(time.time()).year
    texts = time.ctime(), time.asctime(), time.strftime("%Y"), datetime.date.today(), time.localtime()
    return [str(year) in str(each) for each in texts], isinstance(datetime.datetime.now(), datetime.date)


@program
def a_thread_runs_in_the_context_that_it_is_given():
    variable, seen = contextvars.ContextVar("variable"), []
    variable.set("ours")
    thread = threading.Thread(target=lambda: seen.append(variable.get(None)), context=contextvars.copy_context())
    thread.start()
    thread.join()
    return seen


@program
def dates_and_files_are_instances_of_their_classes():
    today = datetime.datetime.now().date()
    with open("log", "wb", buffering=0) as file:
        return isinstance(today, datetime.date), isinstance(today, datetime.datetime), isinstance(file, io.FileIO)
