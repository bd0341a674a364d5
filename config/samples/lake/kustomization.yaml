# Updates Iceberg tables from every database of the group main each hour. Put your bucket's URL into cronjob.yaml,
# and the credentials of that bucket and a read-only admin token into the Secret lake. docs/use/analytics.md
# describes the export.
resources: [cronjob.yaml]
