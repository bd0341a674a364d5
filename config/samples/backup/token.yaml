# A part of the group's spec. Copy the entry into the group's manifest. If the group declares no other token,
# this command adds it too. It replaces the whole list:
#   kubectl -n demo patch replicationgroup main --type=merge --patch-file config/samples/backup/token.yaml
spec:
  tokens:
  - name: backup
    role: Admin
    access: ReadOnly
    secretName: backup-token
