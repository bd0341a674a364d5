# Node 3 of three on one machine, with a shared directory as the object store.
# Start the nodes in any order:
#   orion server -c examples/node3.yaml
# On separate machines, use their own addresses, and an object_store.url that all of them can
# reach (s3://, gs:// or az://).
data_dir: /tmp/orion-example/node3
listen: 127.0.0.1:8093
object_store:
  url: file:///tmp/orion-example/objects
cluster:
  listen: 127.0.0.1:8193
  peers: [127.0.0.1:8191, 127.0.0.1:8192, 127.0.0.1:8193]
