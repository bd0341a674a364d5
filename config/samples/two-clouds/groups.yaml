apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: main
spec:
  # Refuses the deletion of this group and of its namespace, until you set it to false.
  deleteProtection: true
  auth:
    requireScope: true
  memberSets:
  - name: a
    replicas: 3
    location: {cloud: aws}
    storage: {size: 10Gi}
  objectStore:
    url: s3://orion-main/prod
    credentialsSecret: {name: s3}
  # Each write waits for the standby, so a failover loses none.
  durability: Standby
  failover:
    remoteStandby: {name: dr}
    automatic: true
    promoteAfter: 30s
    witness:
      url: az://orion-witness/prod
      credentialsSecret: {name: witness}
---
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: dr
spec:
  # Refuses the deletion of this group and of its namespace, until you set it to false.
  deleteProtection: true
  auth:
    requireScope: true
  memberSets:
  - name: a
    replicas: 3
    location: {cloud: gcp}
    storage: {size: 10Gi}
  objectStore:
    url: gs://orion-dr/prod
    credentialsSecret: {name: gcs}
  failover:
    witness:
      url: az://orion-witness/prod
      credentialsSecret: {name: witness}
