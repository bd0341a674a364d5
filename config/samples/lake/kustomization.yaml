# Updates Iceberg tables from every database of the group main each hour. Declare the job's token as token.yaml
# shows. Put your bucket's URL into cronjob.yaml, and its credentials into the Secret lake.
# docs/use/analytics.md describes the export.
resources: [cronjob.yaml]
