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
    replicas: 3
    antiAffinity: Required
    storage:
      size: 10Gi
    resources:
      requests: {cpu: 100m, memory: 256Mi}
      limits: {memory: 2Gi}
    pod:
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels:
            orion-db.dev/group: main
  objectStore:
    url: s3://bucket/orion
    credentialsSecret:
      name: bucket
