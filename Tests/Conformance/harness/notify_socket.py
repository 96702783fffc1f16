"""systemd's side of sd_notify: a datagram socket that keeps what a service says."""

import contextlib
import socket
import threading
import time

from .timing import DEADLINE


class NotifySocket:
    def __init__(self, path, watchdog_seconds=None):
        self.environment = {"NOTIFY_SOCKET": str(path)}
        if watchdog_seconds is not None:
            self.environment["WATCHDOG_USEC"] = str(int(watchdog_seconds * 1_000_000))
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._socket.bind(str(path))
        self._changed = threading.Condition()
        self._messages = []
        threading.Thread(target=self._receive, daemon=True).start()

    def _receive(self):
        with contextlib.suppress(OSError):
            while True:
                self._socket.recv(1, socket.MSG_PEEK)
                self._received()

    def _received(self) -> list[tuple[float, dict[str, str]]]:
        """All messages so far, with their times. It reads the socket first, because the receiving thread may be late."""
        with self._changed, contextlib.suppress(OSError):
            while True:
                text = self._socket.recv(65536, socket.MSG_DONTWAIT).decode()
                self._messages.append((time.monotonic(), dict(line.split("=", 1) for line in text.split("\n"))))
                self._changed.notify_all()
        return list(self._messages)

    @property
    def messages(self):
        return [message for _, message in self._received()]

    def times(self, key):
        return [at for at, message in self._received() if key in message]

    def wait(self, condition, seconds=DEADLINE):
        """The first message that fulfils the condition, and all before it."""
        deadline = time.monotonic() + seconds
        with self._changed:
            while True:
                for index, (_, message) in enumerate(self._messages):
                    if condition(message):
                        return message, [earlier for _, earlier in self._messages[:index]]
                assert self._changed.wait(deadline - time.monotonic()), f"not said within {seconds} s; said: {self._messages}"

    def kinds(self):
        """The order of messages, without what depends on time: plain status lines, the watchdog's and repeated extensions."""
        names = []
        for message in self.messages:
            keys = [key for key in message if key != "STATUS"]
            is_repeated = keys == ["EXTEND_TIMEOUT_USEC"] and names and names[-1].endswith("EXTEND_TIMEOUT_USEC")
            if keys and keys != ["WATCHDOG"] and not is_repeated:
                names.append("+".join(keys))
        return names

    def close(self):
        self._socket.close()
