# Configuration of quorate-member.service: etcd's own keys, see quorate-member(8).
# While this file is in use, flags and ETCD_* variables count for nothing.

name: member-1
data-dir: /var/lib/quorate/member

# For clients on this host only. Other hosts reach it once this is http://0.0.0.0:2379 (with TLS: https) and
# advertise-client-urls names an address that they can reach.
listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379

# Members of one cluster name each other here, with addresses that all of them can reach.
listen-peer-urls: http://127.0.0.1:2380
initial-advertise-peer-urls: http://127.0.0.1:2380
initial-cluster: member-1=http://127.0.0.1:2380
initial-cluster-state: new
initial-cluster-token: etcd-cluster

# With this line, systemctl start waits for a quorum however long that takes.
#ready-when: quorum

log-outputs: [systemd/journal]
