# The sample two-clouds in a namespace of its own, with a short promoteAfter, and with one of the scenarios' S3
# servers for each cloud.
namespace: two-clouds
resources: [../../../../config/samples/two-clouds]
secretGenerator:
- name: bucket
  literals: [AWS_ACCESS_KEY_ID=key-id, AWS_SECRET_ACCESS_KEY=secret]
  options: {disableNameSuffixHash: true}
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: remove, path: /spec/memberSets/0/location}
    - {op: add, path: /spec/failover/promoteAfter, value: 10s}
    - op: replace
      path: /spec/failover/witness
      value: {url: "s3://bucket/two-clouds", endpoint: "http://s3.store.svc:9000", pathStyle: true, credentialsSecret: {name: bucket}}
- target: {kind: ReplicationGroup, name: main}
  patch: |-
    - op: replace
      path: /spec/objectStore
      value: {url: "s3://bucket/main", endpoint: "http://s3.store-main.svc:9000", pathStyle: true, credentialsSecret: {name: bucket}}
- target: {kind: ReplicationGroup, name: dr}
  patch: |-
    - op: replace
      path: /spec/objectStore
      value: {url: "s3://bucket/dr", endpoint: "http://s3.store-dr.svc:9000", pathStyle: true, credentialsSecret: {name: bucket}}
