# values.schema.json validates all values except `group.spec`. The API server validates that, but only warns
# about unknown fields.

# The registry and path of both images, as given to `make push REGISTRY=…`. If empty, the repositories below
# are used unchanged.
registry: ""

image:
  # The operator's image. The tag defaults to the chart's appVersion. To pin a digest, append it to the tag:
  # `0.3.0@sha256:…`.
  repository: orion-operator
  tag: ""
  pullPolicy: IfNotPresent

# The default node image, for groups that do not set `spec.image`.
nodeImage:
  repository: orion
  tag: ""

# Pull secrets for the operator's image. Groups set their own in `spec.imagePullSecrets`.
imagePullSecrets: []

# The namespaces to watch. Each must exist, and the operator gets a Role in each. If empty, the operator
# watches all namespaces through a ClusterRole. With a list it cannot read Nodes or PersistentVolumes, so you
# must report a permanently lost machine with the annotation `orion-db.dev/replace`. Deleting a namespace
# deletes the Role, so delete its Databases and groups first.
namespaces: []

# URL prefixes from which a Database's script (`source.sqlDump.url`) may be fetched. The operator fetches the
# script, so any user who may create a Database can read whatever is below these prefixes. List only
# directories of dumps.
sourceUrls: []

# One replica is the leader. If it fails, another takes over within 20 s.
replicas: 2

resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}

serviceAccount:
  # If false, the ServiceAccount must exist.
  create: true
  # Defaults to a name derived from the release's name.
  name: ""
  annotations: {}

# If false, you grant the operator's ServiceAccount the permissions of config/rbac yourself. The Job that
# upgrades the CRDs has its own role; see `crds.upgrade`.
rbac:
  create: true

# Labels for all objects of the chart and for their pods. The chart's own labels take precedence. For the
# objects of a group, set its `spec.inheritedMetadata`.
commonLabels: {}
# Annotations for all objects of the chart.
commonAnnotations: {}

podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
dnsConfig: {}

# These are merged over the chart's settings, which meet the restricted Pod Security Standard. They also apply
# to the pods of hooks.
podSecurityContext: {}
securityContext: {}

# Additions to the operator's container and pod, in the format of Kubernetes.
extraArgs: []
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# With more than one replica, lets only one be evicted at a time.
podDisruptionBudget:
  enabled: true

# The log level (RUST_LOG): error, warn, info, debug or trace.
log: info

# Creates a ServiceMonitor that scrapes Orion's operator. For the nodes, set `spec.serviceMonitor` in each group.
serviceMonitor:
  enabled: false
  # Additional labels, by which your Prometheus selects ServiceMonitors.
  labels: {}

# Creates a PrometheusRule with the alerts for all groups and for the operator.
prometheusRule:
  enabled: false
  # Additional labels, by which your Prometheus selects rules.
  labels: {}
  # The URL of the manual's directory, for the alerts' links to the runbook. If empty, the links are paths in
  # the repository.
  docsUrl: ""
  # The names of alerts to leave out.
  disabled: []

# Creates a ConfigMap with a dashboard, which Grafana's sidecar loads.
dashboard:
  enabled: false
  # Defaults to the release's namespace.
  namespace: ""
  # The labels that the sidecar selects. Defaults to `grafana_dashboard: "1"`.
  labels: {}
  # Annotations, such as the one by which the sidecar chooses a folder.
  annotations: {}

# Restricts ingress to the operator's metrics and probes.
networkPolicy:
  enabled: true

# Requires the right to create pods or StatefulSets in a namespace in order to create a group there or change
# its spec. Without this guard, a user who may write groups can run any image under any ServiceAccount of the
# namespace.
authorGuard:
  enabled: true

# Helm installs the CRDs once and never updates them. With `upgrade: true`, a Job that may create and patch
# them does so before each upgrade. Otherwise, run `orion-operator crds apply` before you upgrade.
crds:
  upgrade: true

# An optional first group in the release's namespace. `spec` is a ReplicationGroup spec. The group survives
# `helm uninstall` and an upgrade that disables it: delete it with kubectl while the operator runs. `helm
# rollback` also reverts its spec, including replicas and deletionPolicy.
group:
  enabled: false
  name: main
  spec: {}
