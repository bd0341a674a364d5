# Every value is checked by values.schema.json; `group.spec` by the API server, which only warns of a field that it does not know.

# The registry and path that both images come from, as given to `make push REGISTRY=…`. Empty: the repositories below as they stand.
registry: ""

image:
  # Image of the operator. Without a tag it is the chart's appVersion; a digest follows the tag: `0.1.0@sha256:…`.
  repository: orion-operator
  tag: ""
  pullPolicy: IfNotPresent

# Image of the nodes of groups that name none.
nodeImage:
  repository: orion
  tag: ""

# For the operator's image. A group names its own.
imagePullSecrets: []

# Namespaces with groups and databases: the operator looks at these only, and has a Role in each; it must exist. Empty: all, by a
# ClusterRole. Without all of them it reads no Nodes and no volumes, so a machine that is gone for good is told by `orion-db.dev/replace`.
# The Role goes with its namespace: delete Databases and groups before that.
namespaces: []

# URLs below which a Database's script (`source.sqlDump.url`) may lie. The operator reads it, so whoever may make a Database sees there what
# the operator can reach: name folders of dumps only.
sourceUrls: []

# One acts; the others take over within 20 s when it is gone.
replicas: 2

resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}

serviceAccount:
  # Empty: the release's name.
  name: ""
  annotations: {}

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""

# What is logged (RUST_LOG): error, warn, info, debug or trace.
log: info

# For Prometheus' operator.
serviceMonitor:
  enabled: false

# Only the metrics and the probes are reached from outside.
networkPolicy:
  enabled: true

# Only who may create pods or StatefulSets in a namespace may make a group there, or change its spec. Without this the right to write
# groups is the right to run any image under any ServiceAccount of the namespace.
authorGuard:
  enabled: true

# The kinds (CustomResourceDefinitions) come with the first installation. Helm never changes them afterwards: `upgrade` lets a Job do
# it before each upgrade, which may create and patch them. Without it run `orion-operator crds apply` before.
crds:
  upgrade: true

# A first group, in the release's namespace. Its spec is that of a ReplicationGroup. `helm uninstall` keeps it, and so does an upgrade
# without it: delete it with kubectl, while the operator runs. `helm rollback` takes its spec back too, with replicas and deletionPolicy.
group:
  enabled: false
  name: main
  spec: {}
