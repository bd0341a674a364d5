apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: eu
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
  # The same endpoint, bucket and prefix as the group main.
  objectStore:
    url: s3://bucket/orion
    endpoint: http://minio.demo.svc:9000
    pathStyle: true
    credentialsSecret:
      name: bucket
  # Where the databases go if this group is drained.
  failover:
    standbyGroups:
    - name: main
