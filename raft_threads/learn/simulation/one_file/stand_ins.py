"""The modules that a one-file server gets in place of Python's own.

A function or class of such a module is simulated, or known to be harmless, or refused. So a name that a later Python
adds is refused, and never reaches a real disk, clock, thread or socket.
"""

import ast
import atexit
import builtins
import contextlib
import datetime
import inspect
import io
import os
import pathlib
import random
import socket
import sys
import threading
import time
from functools import cache, partial
from types import ModuleType
from typing import Any, NoReturn

from raft_threads.learn.simulation.one_file import clocks, files, sockets, threads
from raft_threads.learn.simulation.one_file.world import World

# Python builds these on `Lock` and `Condition`, so their own source runs here.
OF_THREADING = ("Semaphore", "BoundedSemaphore", "Event", "Timer", "Barrier", "BrokenBarrierError")
# The real functions and classes that a server gets. Those of `os` that take a descriptor get one of its own disk.
HARMLESS = {
    "time": "clock_getres get_clock_info mktime strptime struct_time tzset",
    "datetime": "time timedelta timezone tzinfo",
    "socket": """AddressFamily AddressInfo MsgFlag SocketKind gethostname getprotobyname getservbyname getservbyport
        htonl htons inet_aton inet_ntoa inet_ntop inet_pton ntohl ntohs""",
    "os": """DirEntry PathLike stat_result statvfs_result terminal_size uname_result
        cpu_count device_encoding fsdecode fsencode fspath get_exec_path get_terminal_size getcwd getcwdb getegid getenv
        getenvb geteuid getgid getgroups getlogin getpid getppid getrandom getuid process_cpu_count sched_getaffinity
        sched_yield strerror sysconf umask uname urandom
        copy_file_range dup fchmod fpathconf fstat fstatvfs ftruncate get_blocking get_inheritable isatty lockf lseek
        posix_fadvise posix_fallocate pread preadv pwrite pwritev read readinto readv sendfile set_blocking
        set_inheritable write writev""",
    "os.path": """abspath basename commonpath commonprefix dirname expanduser expandvars isabs isreserved join normcase
        normpath relpath sameopenfile samestat split splitdrive splitext splitroot""",
    "io": """BufferedIOBase BufferedRWPair BufferedRandom BufferedReader BufferedWriter BytesIO IOBase
        IncrementalNewlineDecoder RawIOBase Reader StringIO TextIOBase TextIOWrapper Writer text_encoding""",
    "atexit": "unregister",
    "pathlib": "PurePath PurePosixPath PureWindowsPath",
    "contextlib": """AbstractAsyncContextManager AbstractContextManager AsyncContextDecorator AsyncExitStack
        ContextDecorator ExitStack aclosing asynccontextmanager closing contextmanager nullcontext suppress""",
}


class Refused:
    """Something that we can't simulate. A file may import it, for its `__main__` part, but must not call it."""

    def __init__(self, name: str, real: Any = ()) -> None:
        self._name, self._real = name, real

    def __instancecheck__(self, value: object) -> bool:
        return isinstance(value, self._real)

    def __getattr__(self, name: str) -> Refused:
        if name.startswith("__"):
            raise AttributeError(name)
        return Refused(f"{self._name}.{name}")

    def __call__(self, *arguments: Any, **more: Any) -> NoReturn:
        """End the run."""
        advice = "use threading, queue, Future, socket and plain files, or test it with `check-raft`"
        World.current.refuse(f"{self._name} can't be simulated; {advice}")

    __mro_entries__ = __getitem__ = __call__


class _Sys(ModuleType):
    """Stands in for `sys`. A server that redirects its output redirects only its own, since a crash closes the file."""

    def __getattr__(self, name: str) -> Any:
        world = World.current
        thread = world.threads.get(world.scheduler.current)
        if thread is not None and name in thread.process.streams:
            return thread.process.streams[name]
        return world.hidden_streams.get(name) or getattr(sys, name)

    def __setattr__(self, name: str, value: Any) -> None:
        names = World.current.me.process.streams if name in ("stdout", "stderr") else vars(self)
        names[name] = value


def _redirection(name: str) -> type:
    """Return a `contextlib.redirect_stdout` or `redirect_stderr` that also changes the server's own stream `name`.

    A copy in REUSED would change only that one, but `print` and real modules write to the real stream.
    """

    class Redirection(getattr(contextlib, f"redirect_{name}")):  # type: ignore[misc]
        def __init__(self, new_target: Any) -> None:
            super().__init__(new_target)
            self._before: list[dict[str, Any]] = []

        def __enter__(self) -> Any:
            streams = World.current.me.process.streams
            self._before.append({name: streams[name]} if name in streams else {})
            streams[name] = super().__enter__()
            return streams[name]

        def __exit__(self, *exception: Any) -> None:
            super().__exit__(*exception)
            streams = World.current.me.process.streams
            streams.pop(name, None)
            streams.update(self._before.pop())

    return Redirection


def new_module(name: str, ours: dict[str, Any], real: Any = None) -> ModuleType:
    """Return a module with the names in `ours`, and all others of the module `real`."""
    module = ModuleType(name)
    vars(module).update({**vars(real), **ours} if real else ours)
    return module


def _stand_in(name: str, real: ModuleType, ours: dict[str, Any]) -> ModuleType:
    """Return a module like `real`, with `ours` in place of its names. Other calls are refused, unless harmless."""
    allowed = HARMLESS.get(name, "").split()
    names = {each: getattr(real, each) for each in dir(real) if not each.startswith("_")}
    refused = {
        each: Refused(f"{name}.{each}", names[each]) for each in names if each not in allowed and _acts(names[each])
    }
    return new_module(name, refused | {each: ours[each] for each in ours if hasattr(real, each)}, real)


def _acts(value: object) -> bool:
    """Return whether `value` is a function, or a class other than an exception."""
    return callable(value) and not (isinstance(value, type) and issubclass(value, BaseException))


def _named(module: ModuleType, names: str) -> dict[str, Any]:
    return {name: getattr(module, name) for name in names.split()}


def _threading() -> ModuleType:
    """Return a module that lacks all names but these. `thread_failed` reports the others."""
    names = _named(threads, "Thread Lock RLock Condition current_thread") | _named(threading, "local TIMEOUT_MAX")
    names |= {"get_ident": lambda: World.current.me.task.number, "_time": threads.monotonic, "__name__": "threading"}
    for name in "enumerate active_count main_thread settrace stack_size excepthook".split():
        names[name] = Refused(f"threading.{name}")
    classes: list[Any] = [
        each for each in ast.parse(inspect.getsource(threading)).body if getattr(each, "name", "") in OF_THREADING
    ]
    exec(compile(ast.Module(classes, []), threading.__file__, "exec"), names)
    simulated = new_module("threading", names)
    for name in ("Semaphore", "BoundedSemaphore"):
        setattr(simulated, name, type(name, (threads.AsLock, names[name]), {}))
    vars(simulated)["Timer"] = type("Timer", (threads.AsTimer, names["Timer"]), {})
    return simulated


class Random(random.Random):
    """Stands in for `random.Random` and `SystemRandom`."""

    def __init__(self, seed: Any = None) -> None:
        world = World.current  # not from the server's dice, since `tempfile` only makes one in the first run
        super().__init__(f"{world.seed} {world.me.task.number} {world.scheduler.steps}" if seed is None else seed)


def _random() -> ModuleType:
    def drawn(name: str) -> Any:
        return lambda *arguments, **more: getattr(World.current.me.process.dice, name)(*arguments, **more)

    ours: dict[str, Any] = {name: drawn(name) for name in random.__all__}
    ours |= {"Random": Random, "SystemRandom": Random, "seed": lambda seed=None: seed is None or drawn("seed")(seed)}
    return _stand_in("random", random, ours)


def _socket() -> ModuleType:
    ours = _named(sockets, "create_connection create_server getdefaulttimeout setdefaulttimeout")
    ours |= {"socket": sockets.Socket, "SocketType": sockets.Socket, "gethostbyname": lambda name: "127.0.0.1"}
    return _stand_in("socket", socket, ours)


def _os() -> ModuleType:
    def moved(module: ModuleType, paths: dict[str, int]) -> dict[str, Any]:
        return {name: files.on_the_disk(vars(module)[name], paths[name]) for name in paths if name in vars(module)}

    ours = moved(os, files.OF_OS) | _named(files, "close walk")
    ours |= dict.fromkeys(("fsync", "fdatasync"), lambda file: files.disk().sync(file))
    ours |= {"open": lambda *how, **more: files.disk().open_descriptor(*how, **more), "fdopen": files.open_file}
    ours["_exit"] = Refused("os._exit")
    ours["register_at_fork"] = lambda **functions: None
    ours["path"] = _stand_in("os.path", os.path, moved(os.path, files.OF_OS_PATH) | _named(files, "realpath"))
    return _stand_in("os", os, ours)


def built_ins() -> dict[str, Any]:
    """Return the built-in names that differ for a server."""
    return {"open": files.open_file, "input": Refused("input")}


@cache
def stand_ins() -> dict[str, Any]:
    """Return the simulated modules by name."""
    simulated_os, simulated_sys = _os(), _Sys("sys")
    vars(simulated_sys).update(path=[], argv=["server.py"], stdin=Refused("sys.stdin"))
    redirections = {f"redirect_{name}": _redirection(name) for name in ("stdout", "stderr")}
    # `selectors` would bind a function. It also uses `poll` or `epoll` if they exist, so those must be missing.
    of_select = {"select": partial(sockets.select).__call__, "error": OSError}
    return {
        "threading": _threading(),
        "time": _stand_in("time", time, clocks.functions_of_time()),
        "datetime": _stand_in("datetime", datetime, {"date": clocks.Date, "datetime": clocks.DateTime}),
        "random": _random(),
        "socket": _socket(),
        "select": new_module("select", of_select),
        "os": simulated_os,
        "os.path": simulated_os.path,
        "io": _stand_in("io", io, {"open": files.open_file}),
        "builtins": new_module("builtins", built_ins(), builtins),
        "atexit": _stand_in("atexit", atexit, {"register": lambda function, *_, **more: function}),  # servers crash
        "pathlib": _stand_in("pathlib", pathlib, dict.fromkeys(("Path", type(pathlib.Path()).__name__), files.Path)),
        "contextlib": _stand_in("contextlib", contextlib, redirections),
        "sys": simulated_sys,
    }
