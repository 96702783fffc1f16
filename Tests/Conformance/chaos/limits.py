"""The times, in seconds, that the checks allow. docs/design/chaos.md states them."""

import os

#: Each run is a process of its own, which gets its shape's scale in this variable.
SCALE_VARIABLE = "CHAOS_SCALE"
_SCALE = int(os.environ.get(SCALE_VARIABLE, "1"))

#: From the start or the end of a trouble until clients must be served, and until reports must be true.
GRACE = 10 * _SCALE
#: A request that takes longer was not served normally.
SLOW = 2 * _SCALE
#: The deadline of a request, as in etcdctl.
REQUEST_DEADLINE = 5 * _SCALE
LIST_DEADLINE = 15 * _SCALE
#: If the reads at most voters wait for longer, a proxy may tell its watchers that there is no leader.
LEADERLESS_WAIT = 0.5 * _SCALE
#: From the failure of a member until a proxy must have stopped sending it writes.
DETECTION = 5 * _SCALE
#: From the end of a round until all is healthy. A proxy may keep a member out for 60 s.
HEALING = 90 * _SCALE
LEASE_TTL = 15 * _SCALE
