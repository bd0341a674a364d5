{{- if .Values.group.enabled }}
{{- if and .Values.namespaces (not (has .Release.Namespace .Values.namespaces)) }}
{{- fail "the group is created in the release's namespace, which must be listed in `namespaces`" }}
{{- end }}
apiVersion: orion-db.dev/v1alpha1
kind: ReplicationGroup
metadata:
  name: {{ .Values.group.name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  # The group outlives the release, because it holds databases and cannot be deleted without the operator.
  {{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" }}
  {{- include "orion.metadataWith" (list . nil $keep) | nindent 2 }}
spec:
  {{- toYaml .Values.group.spec | nindent 2 }}
{{- end }}
