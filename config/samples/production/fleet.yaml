apiVersion: orion-db.dev/v1alpha1
kind: Fleet
metadata:
  name: shop
  namespace: demo
spec:
  groups: {min: 2, max: 40}
  target: {databases: 40000, bytes: 500Gi, cpuPercent: 60}
  scaleDown: {after: 24h}
  template:
    spec:
      # Refuses the deletion of the groups and of their namespace. The Fleet lifts it from a group that it has emptied.
      deleteProtection: true
      auth:
        requireScope: true
      tokens:
      - {name: admin, role: Admin, secretName: shop-admin}
      # A takeover loses no acknowledged write, because each write waits for the bucket.
      failover:
        automatic: true
      memberSets:
      - name: a
        replicas: 3
        antiAffinity: Required
        storage: {size: 10Gi, maxSize: 100Gi}
        resources:
          requests: {cpu: 100m, memory: 256Mi}
          limits: {cpu: "4", memory: 4Gi}
        pod:
          topologySpreadConstraints:
          - maxSkew: 1
            topologyKey: topology.kubernetes.io/zone
            whenUnsatisfiable: DoNotSchedule
            labelSelector:
              matchLabels:
                orion-db.dev/fleet: shop
            # Spreads the members of each group, and not the pods of the whole fleet.
            matchLabelKeys: [orion-db.dev/group]
      objectStore:
        url: s3://bucket/orion
        credentialsSecret:
          name: bucket
