# One of two servers whose groups share an object-store root. docs/operate/placement.md moves a database
# between them.
data_dir: /tmp/orion-placement/us
listen: 127.0.0.1:8095
group: us
default_database: default
object_store:
  url: file:///tmp/orion-placement/objects
# Decides a failover between us.yaml and dr.yaml; see docs/operate/two-clouds.md.
witness:
  url: file:///tmp/orion-placement/witness
