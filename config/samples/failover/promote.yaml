apiVersion: orion-db.dev/v1alpha1
kind: PlacementMove
metadata:
  name: promote-appdb
  namespace: demo
spec:
  type: Promote
  databaseRef:
    name: appdb
  target:
    name: eu
  # Refuse if the last write in the archive is older than this.
  maxStaleness: 15m
