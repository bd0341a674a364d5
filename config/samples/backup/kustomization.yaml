# Exports every database of the group main each night. Put your backup bucket's URL into cronjob.yaml, and the
# credentials of that bucket and a read-only admin token into a Secret. docs/operate/backup.md has the
# commands.
resources: [cronjob.yaml]
