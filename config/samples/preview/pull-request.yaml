apiVersion: v1
kind: Namespace
metadata:
  name: pr-123
  labels:
    preview: "true"
    pod-security.kubernetes.io/enforce: restricted
---
# The application finds its URL and token in the Secret appdb-db, as it does in the namespace demo.
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: appdb
  namespace: pr-123
spec:
  groupRef:
    name: main
    namespace: demo
  source:
    branchOf:
      database: appdb
      namespace: demo
  deletionPolicy: Delete
  # The group drops the database after a week, even if the namespace is never deleted.
  ttl: 168h
