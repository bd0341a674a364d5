# The one-node sample with a single-pod MinIO as its object store, for evaluation.
resources: [../one-node, minio.yaml]
patches:
- target: {kind: ReplicationGroup, name: main}
  patch: |-
    - {op: add, path: /spec/objectStore/endpoint, value: "http://minio.demo.svc:9000"}
    - {op: add, path: /spec/objectStore/pathStyle, value: true}
