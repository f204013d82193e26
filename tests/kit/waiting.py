"""Waits for a state, with a limit."""

import time
from collections.abc import Callable


def wait[T](what: str, condition: Callable[[], T | None], seconds: float = 60, interval: float = 0.2) -> T:
    """Polls until `condition` returns a true value, and returns it."""
    limit = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < limit, f"timed out waiting for {what}"
        time.sleep(interval)
    return result
