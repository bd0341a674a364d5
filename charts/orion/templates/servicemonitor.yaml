{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "orion.labelsWith" (list . .Values.serviceMonitor.labels) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "orion.selector" . | nindent 6 }}
  endpoints:
  - port: http
    path: /metrics
{{- end }}
