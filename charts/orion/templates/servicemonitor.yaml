{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadataWith" (list . .Values.serviceMonitor.labels nil) | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "orion.selector" . | nindent 6 }}
  endpoints:
  - port: http
    path: /metrics
{{- end }}
