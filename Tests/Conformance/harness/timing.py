"""How long tests wait. On a shared machine, any process may stall for several seconds."""

#: The limit in seconds on every wait that is expected to succeed. It detects a hang, and proves nothing about speed.
DEADLINE: int = 120
