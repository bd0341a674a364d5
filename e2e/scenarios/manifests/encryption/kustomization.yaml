# The sample two-groups as in ../restores, in a namespace and an object-store root of its own.
namespace: encryption
resources: [../restores]
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: replace, path: /spec/objectStore/url, value: "s3://bucket/encryption"}
    - {op: add, path: /spec/encryption, value: {keySecret: {name: root-key, key: key}}}
- target: {kind: ReplicationGroup, name: main}
  patch: |-
    - {op: replace, path: /spec/memberSets/0/replicas, value: 3}
