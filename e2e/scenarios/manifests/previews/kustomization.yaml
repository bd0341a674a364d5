# The sample preview, with the scenarios' S3 server in the place of MinIO.
resources: [../../../../config/samples/preview]
patches:
- target: {kind: StatefulSet, name: minio}
  patch: |-
    - {op: replace, path: /spec/template/spec/containers/0/image, value: "s3-server:0.3.0"}
    - {op: remove, path: /spec/template/spec/containers/0/command}
    - {op: add, path: /spec/template/spec/containers/0/args, value: ["0.0.0.0:9000", /data]}
    - {op: replace, path: /spec/template/spec/containers/0/readinessProbe, value: {tcpSocket: {port: s3}, periodSeconds: 1}}
- target: {kind: Secret, name: bucket}
  patch: |-
    - {op: replace, path: /stringData/AWS_ACCESS_KEY_ID, value: key-id}
    - {op: replace, path: /stringData/AWS_SECRET_ACCESS_KEY, value: secret}
