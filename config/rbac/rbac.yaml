# Generated from charts/orion by config/generate.
# What the operator does, and nothing else: the end-to-end tests run under it and fail where it is refused anything.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: orion-operator
  labels:
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/instance: "orion"
    app.kubernetes.io/part-of: orion
rules:
- apiGroups: [orion-db.dev]
  resources: [replicationgroups, databases]
  verbs: [get, list, watch, patch]
- apiGroups: [orion-db.dev]
  resources: [placementmoves]
  verbs: [get, list, watch, delete]
- apiGroups: [orion-db.dev]
  resources: [replicationgroups/status, databases/status, placementmoves/status]
  verbs: [patch]
# Where the owner of an object must be allowed to hold up its owner's deletion.
- apiGroups: [orion-db.dev]
  resources: [replicationgroups/finalizers, databases/finalizers]
  verbs: [update]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch]
# Of lists only metadata is asked for. RBAC has no word for that.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, watch, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch]
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors]
  verbs: [get, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get, list, watch]
# Of machines that they are there, and their taints: a member whose machine is gone for good is replaced.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Of volumes whether they can be used on another machine: then nothing is lost.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [replicationgroups.orion-db.dev, databases.orion-db.dev, placementmoves.orion-db.dev]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: orion-operator
  labels:
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/instance: "orion"
    app.kubernetes.io/part-of: orion
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: orion-operator
subjects:
- kind: ServiceAccount
  name: orion-operator
  namespace: "orion-system"
---
# Which replica acts is agreed in the operator's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/instance: "orion"
    app.kubernetes.io/part-of: orion
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/instance: "orion"
    app.kubernetes.io/part-of: orion
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: orion-operator
subjects:
- kind: ServiceAccount
  name: orion-operator
  namespace: "orion-system"
