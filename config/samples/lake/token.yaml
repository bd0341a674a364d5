# A part of the group's spec. Add it to the group's manifest, or merge it into the running group:
#   kubectl apply --server-side --field-manager=lake -f config/samples/lake/token.yaml
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: main
  namespace: demo
spec:
  tokens:
  - name: lake
    role: Admin
    access: ReadOnly
    secretName: lake-token
