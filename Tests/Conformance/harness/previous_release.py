"""The previous release of Quorate as a member, for tests of mixed clusters."""

import os

import pytest

from . import releases
from .daemon import Software

BINARY: str = os.environ.get("QUORATE_PREVIOUS_BINARY", "")
needs_previous_release = pytest.mark.skipif(not BINARY, reason="make test-upgrade builds the previous release")


def previous_release() -> Software:
    return Software("previous", [BINARY, "member"], ["--compatibility-version", releases.line])
