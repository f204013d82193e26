"""The harness itself."""

import pytest

from harness import Servers


def test_panic_in_a_log_fails() -> None:
    with pytest.raises(AssertionError, match="panicked at"), Servers() as servers:
        servers.start("echo", "thread 'worker' panicked at src/lib.rs:1:1").wait()
