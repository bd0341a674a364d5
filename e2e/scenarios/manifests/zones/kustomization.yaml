# The sample, with the S3 server of the scenarios.
resources: [../../../../config/samples/three-zones]
patches:
- target: {kind: ReplicationGroup}
  patch: |-
    - {op: replace, path: /spec/objectStore/url, value: "s3://bucket/zones"}
    - {op: add, path: /spec/objectStore/endpoint, value: "http://s3.store.svc:9000"}
    - {op: add, path: /spec/objectStore/pathStyle, value: true}
