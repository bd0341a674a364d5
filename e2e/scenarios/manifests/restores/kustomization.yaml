# The sample two-groups in a namespace and an object-store root of its own, with the scenarios' S3 server
# instead of MinIO.
namespace: restores
resources: [../../../../config/samples/two-groups]
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: replace, path: /spec/objectStore/endpoint, value: "http://s3.store.svc:9000"}
    - {op: replace, path: /spec/objectStore/url, value: "s3://bucket/restores"}
- target: {kind: Secret, name: bucket}
  patch: |-
    - {op: replace, path: /stringData/AWS_ACCESS_KEY_ID, value: key-id}
    - {op: replace, path: /stringData/AWS_SECRET_ACCESS_KEY, value: secret}
- patch: |-
    {$patch: delete, apiVersion: apps/v1, kind: StatefulSet, metadata: {name: minio, namespace: demo}}
- patch: |-
    {$patch: delete, apiVersion: v1, kind: Service, metadata: {name: minio, namespace: demo}}
