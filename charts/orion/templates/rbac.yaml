# What the operator does, and nothing else: the end-to-end tests run under it and fail where it is refused anything.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "orion.name" . }}
  labels:
    {{- include "orion.labels" . | nindent 4 }}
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
# Of machines that they are there, and their taints: a member whose machine is gone for good is replaced.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get, list, watch]
# Of volumes whether they can be used on another machine: then nothing is lost.
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get]
{{- end }}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [replicationgroups.orion-db.dev, databases.orion-db.dev, placementmoves.orion-db.dev]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ include "orion.name" . }}
  labels:
    {{- include "orion.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ include "orion.name" . }}
subjects:
- kind: ServiceAccount
  name: {{ include "orion.account" . }}
  namespace: {{ .Release.Namespace | quote }}
---
# Which replica acts is agreed in the operator's own namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "orion.labels" . | nindent 4 }}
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
  labels:
    {{- include "orion.labels" . | nindent 4 }}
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
  labels:
    {{- include "orion.labels" $ | nindent 4 }}
rules:
{{ include "orion.rules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "orion.name" $ }}-groups
  namespace: {{ . | quote }}
  labels:
    {{- include "orion.labels" $ | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "orion.name" $ }}-groups
subjects:
- kind: ServiceAccount
  name: {{ include "orion.account" $ }}
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
