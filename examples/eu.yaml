# One of two servers whose groups share an object-store root. docs/operate/placement.md moves a database
# between them.
data_dir: /tmp/orion-placement/eu
listen: 127.0.0.1:8096
group: eu
default_database: ""
object_store:
  url: file:///tmp/orion-placement/objects
