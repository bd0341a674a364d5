apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: appdb
  namespace: demo
spec:
  groupRef:
    name: main
