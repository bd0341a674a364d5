# The sample two-groups as a fleet. The fleet chooses a group for the Database, and each group is the other's
# standby. The Secret appdb-db names the Service shop-fleet, and stays the same wherever the database goes.
resources: [../two-groups]
patches:
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: ReplicationGroup
    metadata: {name: main, namespace: demo}
    spec:
      fleet: {name: shop, rebalance: Auto}
      failover: {automatic: true, standbyGroups: [{name: eu}]}
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: ReplicationGroup
    metadata: {name: eu, namespace: demo}
    spec:
      fleet: {name: shop, rebalance: Auto}
      failover: {automatic: true, standbyGroups: [{name: main}]}
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: Database
    metadata: {name: appdb, namespace: demo}
    spec:
      groupRef: null
      fleet: {name: shop}
