# The sample two-groups with automatic failover. If the group main is silent for 30 s, the group eu takes over
# its databases with every acknowledged write, because each write waits for the bucket. To promote by hand
# instead, remove `automatic` below, and when main is dead run:
#   kubectl apply -f config/samples/failover/promote.yaml
resources: [../two-groups]
patches:
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: ReplicationGroup
    metadata: {name: main, namespace: demo}
    spec:
      failover:
        automatic: true
        promoteAfter: 30s
        standbyGroups: [{name: eu}]
