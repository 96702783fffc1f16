# Three members on one machine, without TLS, for development. Clients on the host use 127.0.0.1:23791, 23792 and 23793.
name: quorate

x-member: &member
  image: localhost/quorate:0.8.0-dev
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  healthcheck:
    test: [CMD, etcdctl, endpoint, health]
    interval: 5s
    timeout: 10s
    start_period: 30s

x-cluster: &cluster
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: node1=http://node1:2380,node2=http://node2:2380,node3=http://node3:2380

services:
  node1:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: node1
      ETCD_ADVERTISE_CLIENT_URLS: http://node1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node1:2380
    ports: ["127.0.0.1:23791:2379"]
    volumes: ["node1:/var/lib/etcd"]

  node2:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: node2
      ETCD_ADVERTISE_CLIENT_URLS: http://node2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node2:2380
    ports: ["127.0.0.1:23792:2379"]
    volumes: ["node2:/var/lib/etcd"]

  node3:
    <<: *member
    environment:
      <<: *cluster
      ETCD_NAME: node3
      ETCD_ADVERTISE_CLIENT_URLS: http://node3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://node3:2380
    ports: ["127.0.0.1:23793:2379"]
    volumes: ["node3:/var/lib/etcd"]

volumes:
  node1:
  node2:
  node3:
