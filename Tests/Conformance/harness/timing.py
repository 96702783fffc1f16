"""How long tests and members wait. On a shared machine, any process may stall for several seconds."""

import warnings

#: The limit in seconds on every wait that is expected to succeed. It detects a hang, and proves nothing about speed.
DEADLINE: int = 120
#: The same limit for etcdctl and `quorate ctl`.
DEADLINE_FLAGS: list[str] = [f"--dial-timeout={DEADLINE}s", f"--command-timeout={DEADLINE}s"]
#: For one attempt within `poll`, which must leave time for the next.
ATTEMPT: int = 10
ATTEMPT_FLAGS: list[str] = [f"--dial-timeout={ATTEMPT}s", f"--command-timeout={ATTEMPT}s"]

#: The default of all clusters: leadership moves only if it is transferred, or if the leader fails.
STABLE: list[str] = ["--heartbeat-interval", "50", "--election-timeout", "10000"]
#: For tests that wait for an election timeout. A stall may cause an election at any moment.
QUICK: list[str] = ["--heartbeat-interval", "50", "--election-timeout", "500"]
#: The product's own timeout of one second. A restart permit or a verdict that a member is silent takes two timeouts.
AS_SHIPPED: list[str] = []


def timing_for(size: int) -> list[str]:
    """A member that stays alone cannot lose an election, and waits for a part of the timeout at every start."""
    return STABLE if size > 1 else QUICK


def as_settings(timing: list[str]) -> dict[str, int]:
    """The same timing as keys of a configuration file."""
    return {flag.removeprefix("--"): int(value) for flag, value in zip(timing[::2], timing[1::2], strict=True)}


def report_retry(reason: object) -> None:
    """Lists a repeated attempt in the summary of the run, because a rare failure may be a real fault."""
    warnings.warn(f"retried after: {reason}", stacklevel=2)
