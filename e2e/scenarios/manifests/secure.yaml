# A group that speaks HTTPS, and a database in it.
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: secure
  namespace: data
spec:
  memberSets:
  - name: a
    replicas: 1
    storage:
      size: 1Gi
  objectStore:
    url: s3://bucket/secure
    endpoint: http://s3.store.svc:9000
    pathStyle: true
    credentialsSecret:
      name: bucket
  tls:
    clients: Required
  deletionPolicy: Delete
  purgeDropped: true
---
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: vault
  namespace: data
spec:
  groupRef:
    name: secure
  deletionPolicy: Delete
