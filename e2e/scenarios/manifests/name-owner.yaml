# The first of two Databases that want one name.
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: elder
  namespace: data
spec:
  groupRef:
    name: main
  name: family
  deletionPolicy: Delete
