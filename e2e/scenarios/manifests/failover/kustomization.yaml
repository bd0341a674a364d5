# The sample failover in a namespace and an object-store root of its own, with three members in each group, a
# short promoteAfter, and the scenarios' S3 server instead of MinIO.
namespace: failover
resources: [../../../../config/samples/failover]
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: replace, path: /spec/objectStore/endpoint, value: "http://s3.store.svc:9000"}
    - {op: replace, path: /spec/objectStore/url, value: "s3://bucket/failover"}
    - {op: replace, path: /spec/memberSets/0/replicas, value: 3}
- target: {kind: ReplicationGroup, name: main}
  patch: |-
    - {op: replace, path: /spec/failover/promoteAfter, value: 10s}
- target: {kind: Secret, name: bucket}
  patch: |-
    - {op: replace, path: /stringData/AWS_ACCESS_KEY_ID, value: key-id}
    - {op: replace, path: /stringData/AWS_SECRET_ACCESS_KEY, value: secret}
- patch: |-
    {$patch: delete, apiVersion: apps/v1, kind: StatefulSet, metadata: {name: minio, namespace: demo}}
- patch: |-
    {$patch: delete, apiVersion: v1, kind: Service, metadata: {name: minio, namespace: demo}}
