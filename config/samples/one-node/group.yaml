apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: main
  namespace: demo
spec:
  # Refuses the deletion of this group and of its namespace, until you set it to false.
  deleteProtection: true
  auth:
    requireScope: true
  memberSets:
  - name: a
    replicas: 1
    storage:
      size: 10Gi
  objectStore:
    url: s3://bucket/orion
    credentialsSecret:
      name: bucket
  # Also serve PostgreSQL's drivers, in PostgreSQL's SQL:
  # protocols: {postgres: true, postgresDialect: postgres}
