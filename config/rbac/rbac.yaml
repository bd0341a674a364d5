# Generated from charts/orion by config/generate.
# The minimal permissions of the operator. The end-to-end tests run with them, and fail if a request is
# denied.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: orion-operator
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
rules:
- apiGroups: [orion-db.dev]
  resources: [fleets]
  verbs: [get, list, watch]
- apiGroups: [orion-db.dev]
  resources: [replicationgroups]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [orion-db.dev]
  resources: [databases, migrationrollouts]
  verbs: [get, list, watch, patch]
- apiGroups: [orion-db.dev]
  resources: [placementmoves]
  verbs: [get, list, watch, create, delete]
- apiGroups: [orion-db.dev]
  resources: [fleets/status, replicationgroups/status, databases/status, placementmoves/status, migrationrollouts/status]
  verbs: [patch]
# Needed where setting blockOwnerDeletion requires permission on the owner's finalizers.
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
# The operator lists and watches only metadata, but RBAC cannot express that.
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
# The operator checks that Nodes exist and reads their taints, to replace members whose Node is permanently
# gone.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# The operator checks whether a volume can be used on another Node, in which case its member is not lost.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [replicationgroups.orion-db.dev, databases.orion-db.dev, placementmoves.orion-db.dev, fleets.orion-db.dev, migrationrollouts.orion-db.dev]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: orion-operator
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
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
# Leader election uses a Lease in the operator's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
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
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: orion-operator
subjects:
- kind: ServiceAccount
  name: orion-operator
  namespace: "orion-system"
