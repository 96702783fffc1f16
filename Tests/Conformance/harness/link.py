"""A TCP relay in front of one port that counts connections, and can delay or hold them."""

import contextlib
import queue
import socket
import threading
import time
from typing import Self


class Link:
    def __init__(self, address: tuple[str, int], round_trip: float = 0) -> None:
        self.accepted: int = 0
        #: The numbers of the connections that either side has closed.
        self.closed: set[int] = set()
        #: Connections with a number from this one on are accepted, but carry nothing until `release`.
        self.held_from: float = float("inf")
        #: Connections with a lower number lose all that is sent on them.
        self.broken_below: int = 0
        self._address, self._round_trip = address, round_trip
        self._released = threading.Event()
        self._sockets: list[socket.socket] = [socket.create_server((address[0], 0), backlog=1000)]
        self.endpoint: str = f"{address[0]}:{self._sockets[0].getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()
        for each in self._sockets:
            with each, contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def release(self) -> None:
        self._released.set()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                ends = [self._sockets[0].accept()[0], socket.create_connection(self._address)]
                self._sockets += ends
                for source, target in (ends, ends[::-1]):
                    source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    line: queue.SimpleQueue = queue.SimpleQueue()
                    threading.Thread(target=self._read, args=(source, line, self.accepted), daemon=True).start()
                    threading.Thread(target=self._write, args=(line, target), daemon=True).start()
                self.accepted += 1

    def _read(self, source: socket.socket, line: queue.SimpleQueue, number: int) -> None:
        if number >= self.held_from:
            self._released.wait()
        with contextlib.suppress(OSError):
            while part := source.recv(65536):
                if number >= self.broken_below:
                    line.put((time.monotonic() + self._round_trip / 2, part))
        self.closed.add(number)
        line.put(None)

    @staticmethod
    def _write(line: queue.SimpleQueue, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for due, part in iter(line.get, None):
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(part)
            target.shutdown(socket.SHUT_WR)
