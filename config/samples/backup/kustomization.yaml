# Exports every database of the group main each night. Declare the job's token as token.yaml shows. Put your
# backup bucket's URL into cronjob.yaml, and its credentials into the Secret backup. docs/operate/backup.md has
# the commands.
resources: [cronjob.yaml]
