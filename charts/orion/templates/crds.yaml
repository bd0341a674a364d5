{{- /* With --reuse-values an older release has no such value. */}}
{{- $crds := .Values.crds | default (dict "upgrade" true) }}
{{- if $crds.upgrade }}
# Helm installs the files in crds/ once and never updates them. Before an upgrade, this Job updates the CRDs
# from the new operator image, because the API server would silently drop fields that they do not define. The
# Job's objects are deleted when it succeeds.
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- /* A Job's name is a label of its pods: 63 characters. */}}
{{- $name := printf "%s-crds" (include "orion.name" . | trunc 58 | trimSuffix "-") }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.hookMetadata" (list . (merge (dict "helm.sh/hook-weight" "-2") $hook)) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "orion.hookMetadata" (list . (merge (dict "helm.sh/hook-weight" "-2") $hook)) | nindent 2 }}
rules:
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [replicationgroups.orion-db.dev, databases.orion-db.dev, placementmoves.orion-db.dev, fleets.orion-db.dev, migrationrollouts.orion-db.dev]
  # A server-side apply names the object that it creates, so resourceNames can restrict it.
  verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- include "orion.hookMetadata" (list . (merge (dict "helm.sh/hook-weight" "-2") $hook)) | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.hookMetadata" (list . (merge (dict "helm.sh/hook-weight" "-1") $hook)) | nindent 2 }}
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels:
        {{- include "orion.hookLabels" . | nindent 8 }}
    spec:
      restartPolicy: OnFailure
      serviceAccountName: {{ $name }}
      {{- include "orion.hook" . | nindent 6 }}
      containers:
      - name: crds
        args: [crds, apply]
        {{- include "orion.container" . | nindent 8 }}
{{- end }}
