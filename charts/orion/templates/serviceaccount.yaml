apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "orion.account" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "orion.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
