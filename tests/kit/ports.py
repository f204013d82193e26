"""Free loopback ports."""

import contextlib
import random
import socket
from collections.abc import Generator

BLOCKS = range(10_000, 32_000, 50)


def free_ports() -> Generator[int]:
    """Yields ports of the blocks of weft-chaos's `PortBlock`. They are reserved while the generator lives."""
    with contextlib.ExitStack() as locks:
        for first in random.sample(BLOCKS, len(BLOCKS)):
            with contextlib.suppress(OSError):
                locks.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", first))
                yield from range(first + 1, first + BLOCKS.step)
