# For kind, with images from `kind load`: one operator replica with verbose logging.
resources:
- ../../default
patches:
- target: {kind: Deployment, name: orion-operator}
  patch: |-
    - {op: replace, path: /spec/replicas, value: 1}
    - {op: replace, path: /spec/template/spec/containers/0/env/1/value, value: "info,orion_operator=debug"}
    - {op: replace, path: /spec/template/spec/containers/0/imagePullPolicy, value: Never}
