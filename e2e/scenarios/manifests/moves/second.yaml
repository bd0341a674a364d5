# A second database for the drain. The scenario deletes this object, and the database stays without one.
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: second
  namespace: moves
spec:
  groupRef:
    name: eu
