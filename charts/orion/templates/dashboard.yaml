{{- if (.Values.dashboard).enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "orion.name" . }}-dashboard
  namespace: {{ .Values.dashboard.namespace | default .Release.Namespace | quote }}
  {{- $labels := .Values.dashboard.labels | default (dict "grafana_dashboard" "1") }}
  {{- include "orion.metadataWith" (list . $labels .Values.dashboard.annotations) | nindent 2 }}
data:
  orion.json: |
    {{- .Files.Get "monitoring/dashboard.json" | trim | nindent 4 }}
{{- end }}
