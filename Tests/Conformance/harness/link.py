"""A TCP relay in front of one port that counts connections, and can delay, slow, hold or break them."""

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
        #: Where new connections lead.
        self.address: tuple[str, int] = address
        #: Of each direction of each connection.
        self.bytes_per_second: float = float("inf")
        #: The first connection that carries this many more bytes in one direction is closed.
        self.closes_after: float = float("inf")
        #: While this is clear, nothing is delivered. It arrives afterwards, as TCP would retransmit it.
        self.is_up = threading.Event()
        self.is_up.set()
        self._round_trip = round_trip
        self._released = threading.Event()
        self._sockets: list[socket.socket] = [socket.create_server((address[0], 0), backlog=1000)]
        self.endpoint: str = f"{address[0]}:{self._sockets[0].getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()
        self.is_up.set()
        for each in self._sockets:
            with each, contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def close_connections(self) -> None:
        for each in self._sockets[1:]:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def release(self) -> None:
        self._released.set()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                ends = [self._sockets[0].accept()[0], socket.create_connection(self.address)]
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

    def _write(self, line: queue.SimpleQueue, target: socket.socket) -> None:
        carried = 0
        with contextlib.suppress(OSError):
            for due, part in iter(line.get, None):
                time.sleep(max(0, due - time.monotonic()))
                self.is_up.wait()
                self._send(part, target)
                carried = carried + len(part) if self.closes_after < float("inf") else 0
                if carried >= self.closes_after:
                    self.closes_after = float("inf")
                    break
            target.shutdown(socket.SHUT_WR)

    def _send(self, part: bytes, target: socket.socket) -> None:
        step = len(part) if self.bytes_per_second == float("inf") else 4096
        for start in range(0, len(part), step):
            piece = part[start : start + step]
            target.sendall(piece)
            time.sleep(len(piece) / self.bytes_per_second)
