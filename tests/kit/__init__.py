"""The code that the Python tests and the benchmarks share. It needs only the standard library.

The entry script of each suite puts `tests/` on the module path. `cameras/` and `clients/` hold programs that tests
start, and are not imported.
"""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
