{{- if ne (.Values.rbac | default dict).create false }}
# The minimal permissions of the operator. The end-to-end tests run with them, and fail if a request is
# denied.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "orion.name" . }}
  {{- include "orion.metadata" . | nindent 2 }}
rules:
{{- if .Values.namespaces }}
- apiGroups: [""]
  resources: [namespaces]
  resourceNames:
  {{- toYaml .Values.namespaces | nindent 2 }}
  verbs: [get]
{{- else }}
{{ include "orion.rules" . }}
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
{{- end }}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [replicationgroups.orion-db.dev, databases.orion-db.dev, placementmoves.orion-db.dev, fleets.orion-db.dev, migrationrollouts.orion-db.dev]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "orion.name" . }}
  {{- include "orion.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "orion.name" . }}
subjects:
- kind: ServiceAccount
  name: {{ include "orion.account" . }}
  namespace: {{ .Release.Namespace | quote }}
---
# Leader election uses a Lease in the operator's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadata" . | nindent 2 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "orion.name" . }}
subjects:
- kind: ServiceAccount
  name: {{ include "orion.account" . }}
  namespace: {{ .Release.Namespace | quote }}
{{- range .Values.namespaces }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "orion.name" $ }}-groups
  namespace: {{ . | quote }}
  {{- include "orion.metadata" $ | nindent 2 }}
rules:
{{ include "orion.rules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "orion.name" $ }}-groups
  namespace: {{ . | quote }}
  {{- include "orion.metadata" $ | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "orion.name" $ }}-groups
subjects:
- kind: ServiceAccount
  name: {{ include "orion.account" $ }}
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- end }}
