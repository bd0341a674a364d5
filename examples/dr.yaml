# A server with an object-store root of its own. docs/operate/other-roots.md copies a database to it from
# us.yaml.
data_dir: /tmp/orion-placement/dr
listen: 127.0.0.1:8097
group: dr
default_database: default
object_store:
  url: file:///tmp/orion-placement/dr-objects
# Decides a failover between us.yaml and dr.yaml; see docs/operate/two-clouds.md.
witness:
  url: file:///tmp/orion-placement/witness
