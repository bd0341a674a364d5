apiVersion: orion-db.dev/v1alpha1
kind: PlacementMove
metadata:
  name: appdb-to-eu
  namespace: demo
spec:
  databaseRef:
    name: appdb
  target:
    name: eu
