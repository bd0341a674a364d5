# The sample two-groups in a namespace of its own, with three members in each group, all protocols, and the
# scenarios' S3 server instead of MinIO.
namespace: moves
resources: [../../../../config/samples/two-groups]
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: replace, path: /spec/objectStore/endpoint, value: "http://s3.store.svc:9000"}
    - {op: replace, path: /spec/memberSets/0/replicas, value: 3}
    - {op: add, path: /spec/protocols, value: {postgres: true, redis: true}}
- target: {kind: Secret, name: bucket}
  patch: |-
    - {op: replace, path: /stringData/AWS_ACCESS_KEY_ID, value: key-id}
    - {op: replace, path: /stringData/AWS_SECRET_ACCESS_KEY, value: secret}
- patch: |-
    {$patch: delete, apiVersion: apps/v1, kind: StatefulSet, metadata: {name: minio, namespace: demo}}
- patch: |-
    {$patch: delete, apiVersion: v1, kind: Service, metadata: {name: minio, namespace: demo}}
