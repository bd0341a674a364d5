{{- if .Values.group.enabled }}
{{- if and .Values.namespaces (not (has .Release.Namespace .Values.namespaces)) }}
{{- fail "the group is made in the release's namespace, which must be among `namespaces`" }}
{{- end }}
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: {{ .Values.group.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "orion.labels" . | nindent 4 }}
  annotations:
    # The group outlives the release: it could not go after its operator, and it holds databases.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  {{- toYaml .Values.group.spec | nindent 2 }}
{{- end }}
