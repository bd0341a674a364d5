# The sample production with small targets and short times, and with the scenarios' S3 server. Its durability covers
# every acknowledged write in a takeover.
namespace: managed
resources: [../../../../config/samples/production]
secretGenerator:
- name: bucket
  literals: [AWS_ACCESS_KEY_ID=key-id, AWS_SECRET_ACCESS_KEY=secret]
  options: {disableNameSuffixHash: true}
patches:
- target: {kind: Fleet}
  patch: |-
    - {op: replace, path: /spec/target, value: {databases: 4, cpuPercent: 100}}
    - {op: replace, path: /spec/scaleDown/after, value: 20s}
    - {op: add, path: /spec/rollout, value: {soak: 5s, finalizeAfter: 5s}}
    - {op: add, path: /spec/template/spec/durability, value: Archive}
    - {op: add, path: /spec/template/spec/failover/promoteAfter, value: 12s}
    - {op: add, path: /spec/template/spec/auth/rotationOverlap, value: 5s}
    - {op: add, path: /spec/template/spec/config, value: {fleet: {interval_ms: 2000}}}
    - {op: replace, path: /spec/template/spec/memberSets/0/resources/requests/cpu, value: 10m}
    - {op: replace, path: /spec/template/spec/objectStore/url, value: "s3://bucket/managed"}
    - {op: add, path: /spec/template/spec/objectStore/endpoint, value: "http://s3.store.svc:9000"}
    - {op: add, path: /spec/template/spec/objectStore/pathStyle, value: true}
