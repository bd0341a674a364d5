# Enough databases in the group main for the rebalancer to act.
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata: {name: neighbour-1, namespace: fleet}
spec: {groupRef: {name: main}}
---
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata: {name: neighbour-2, namespace: fleet}
spec: {groupRef: {name: main}}
---
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata: {name: neighbour-3, namespace: fleet}
spec: {groupRef: {name: main}}
