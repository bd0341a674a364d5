{{- if ne .Values.serviceAccount.create false }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "orion.account" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadataWith" (list . nil .Values.serviceAccount.annotations) | nindent 2 }}
{{- end }}
