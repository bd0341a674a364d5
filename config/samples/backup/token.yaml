# A part of the group's spec. Add it to the group's manifest, or merge it into the running group:
#   kubectl apply --server-side --field-manager=backup -f config/samples/backup/token.yaml
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: main
  namespace: demo
spec:
  tokens:
  - name: backup
    role: Admin
    access: ReadOnly
    secretName: backup-token
