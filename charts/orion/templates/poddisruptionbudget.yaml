{{- if and (gt (int .Values.replicas) 1) (ne (.Values.podDisruptionBudget | default dict).enabled false) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "orion.selector" . | nindent 6 }}
{{- end }}
