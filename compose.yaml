# Three nodes on one machine, to try replication and failover:
#
#   docker compose up --detach
#   orion cli http://127.0.0.1:8091/default/     # or port 8092 or 8093
#
# The nodes require no tokens, so their ports are published on the loopback address only, and they trust
# each other without certificates. A shared volume stands in for the object store.
# `docker compose down --volumes` deletes all data.
name: orion

x-node: &node
  image: ${REGISTRY:+${REGISTRY}/}orion:0.3.0
  command: [server, --config, /etc/orion.yaml]
  restart: unless-stopped
  stop_grace_period: 60s

services:
  # Only this service builds the image. Concurrent builds of one tag fail.
  node1:
    <<: *node
    build: {context: ., target: orion}
    ports: ["127.0.0.1:8091:8091"]
    volumes: ["node1:/var/lib/orion/data", "objects:/var/lib/orion/objects"]
    configs: [{source: node1, target: /etc/orion.yaml}]
  node2:
    <<: *node
    pull_policy: never
    ports: ["127.0.0.1:8092:8091"]
    volumes: ["node2:/var/lib/orion/data", "objects:/var/lib/orion/objects"]
    configs: [{source: node2, target: /etc/orion.yaml}]
  node3:
    <<: *node
    pull_policy: never
    ports: ["127.0.0.1:8093:8091"]
    volumes: ["node3:/var/lib/orion/data", "objects:/var/lib/orion/objects"]
    configs: [{source: node3, target: /etc/orion.yaml}]

configs:
  node1:
    content: |
      data_dir: /var/lib/orion/data
      listen: 0.0.0.0:8091
      object_store: {url: "file:///var/lib/orion/objects"}
      cluster:
        listen: 0.0.0.0:8191
        advertise: node1:8191
        peers: ["node1:8191", "node2:8191", "node3:8191"]
        insecure: true
  node2:
    content: |
      data_dir: /var/lib/orion/data
      listen: 0.0.0.0:8091
      object_store: {url: "file:///var/lib/orion/objects"}
      cluster:
        listen: 0.0.0.0:8191
        advertise: node2:8191
        peers: ["node1:8191", "node2:8191", "node3:8191"]
        insecure: true
  node3:
    content: |
      data_dir: /var/lib/orion/data
      listen: 0.0.0.0:8091
      object_store: {url: "file:///var/lib/orion/objects"}
      cluster:
        listen: 0.0.0.0:8191
        advertise: node3:8191
        peers: ["node1:8191", "node2:8191", "node3:8191"]
        insecure: true

volumes:
  node1:
  node2:
  node3:
  objects:
