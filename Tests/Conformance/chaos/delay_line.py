"""delay_line.py DEVICE SECONDS: creates a TUN device, and hands each packet that is routed to it back that much later."""

import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def main(name: str, seconds: float) -> None:
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TUN | IFF_NO_PI))
    print("ready", flush=True)
    packets: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        timeout = max(0, packets[0][0] - time.monotonic()) if packets else None
        if select.select([device], [], [], timeout)[0]:
            packets.append((time.monotonic() + seconds, os.read(device, 1 << 16)))
        while packets and packets[0][0] <= time.monotonic():
            os.write(device, packets.popleft()[1])


if __name__ == "__main__":
    main(sys.argv[1], float(sys.argv[2]))
