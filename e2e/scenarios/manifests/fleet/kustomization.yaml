# The sample fleet with client TLS, in a namespace and an object-store root of its own, and with the scenarios' S3
# server instead of MinIO. The group eu takes no database at first, so that the rebalancer has work later.
namespace: fleet
resources: [../../../../config/samples/fleet]
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: replace, path: /spec/objectStore/endpoint, value: "http://s3.store.svc:9000"}
    - {op: replace, path: /spec/objectStore/url, value: "s3://bucket/fleet"}
    - {op: add, path: /spec/failover/promoteAfter, value: 10s}
    - {op: add, path: /spec/auth, value: {requireScope: true, signTokens: true}}
    - {op: add, path: /spec/templates, value: [{prefix: tenant-, template: appdb}]}
    - {op: add, path: /spec/tls, value: {clients: Required}}
- target: {kind: ReplicationGroup, name: eu}
  patch: |-
    - {op: add, path: /spec/schedulable, value: false}
- target: {kind: Secret, name: bucket}
  patch: |-
    - {op: replace, path: /stringData/AWS_ACCESS_KEY_ID, value: key-id}
    - {op: replace, path: /stringData/AWS_SECRET_ACCESS_KEY, value: secret}
- patch: |-
    {$patch: delete, apiVersion: apps/v1, kind: StatefulSet, metadata: {name: minio, namespace: demo}}
- patch: |-
    {$patch: delete, apiVersion: v1, kind: Service, metadata: {name: minio, namespace: demo}}
