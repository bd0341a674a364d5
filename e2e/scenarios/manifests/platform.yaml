# A group as a platform team keeps it in Git: protected, with declared tokens, and able to recover itself.
apiVersion: v1
kind: Namespace
metadata:
  name: platform
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: Secret
metadata:
  name: bucket
  namespace: platform
stringData:
  AWS_ACCESS_KEY_ID: key-id
  AWS_SECRET_ACCESS_KEY: secret
---
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: main
  namespace: platform
spec:
  memberSets:
  - name: a
    replicas: 3
    storage: {size: 1Gi}
  objectStore:
    url: s3://bucket/platform
    endpoint: http://s3.store.svc:9000
    pathStyle: true
    credentialsSecret: {name: bucket}
  bootstrap: {policy: RecoverOrCreate}
  deleteProtection: true
  protocols: {mysql: true, grpc: true}
  auth: {signTokens: true}
  tokens:
  - {name: admin, role: Admin, access: ReadWrite, secretName: admin}
  - {name: sign-up, role: Provisioner, prefix: t-, access: ReadWrite, secretName: sign-up}
---
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: appdb
  namespace: platform
spec:
  groupRef: {name: main}
  adopt: Existing
  changeFeed: true
