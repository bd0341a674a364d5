# Three groups, each with one mistake: a Secret without a key, an image that nobody has, an object store that does not answer.
apiVersion: v1
kind: Namespace
metadata:
  name: wrong
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: Secret
metadata:
  name: bucket
  namespace: wrong
stringData:
  AWS_ACCESS_KEY_ID: key-id
  AWS_SECRET_ACCESS_KEY: secret
---
apiVersion: v1
kind: Secret
metadata:
  name: typo
  namespace: wrong
stringData:
  AWS_ACCESS_KEY_ID: key-id
  AWS_SECRET_ACCES_KEY: secret
---
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: secret
  namespace: wrong
spec:
  memberSets:
  - name: a
    replicas: 1
    storage:
      size: 1Gi
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {memory: 512Mi}
  objectStore:
    url: s3://bucket/wrong-secret
    endpoint: http://s3.store.svc:9000
    pathStyle: true
    credentialsSecret:
      name: typo
---
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: image
  namespace: wrong
spec:
  image: 127.0.0.1:1/orion:0.3.0
  memberSets:
  - name: a
    replicas: 1
    storage:
      size: 1Gi
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {memory: 512Mi}
  objectStore:
    url: s3://bucket/wrong-image
    endpoint: http://s3.store.svc:9000
    pathStyle: true
    credentialsSecret:
      name: bucket
---
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: bucket
  namespace: wrong
spec:
  memberSets:
  - name: a
    replicas: 1
    storage:
      size: 1Gi
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {memory: 512Mi}
  objectStore:
    url: s3://bucket/wrong-bucket
    endpoint: http://127.0.0.1:1
    pathStyle: true
    credentialsSecret:
      name: bucket
