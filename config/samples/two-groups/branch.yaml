# An independent copy of appdb. Add `time` to branchOf for an earlier state, no earlier than:
#   kubectl -n demo get db appdb -o jsonpath='{.status.earliestRestorableTime}'
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: appdb-branch
  namespace: demo
spec:
  groupRef:
    name: eu
  source:
    branchOf:
      database: appdb
