apiVersion: v1
kind: Service
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "orion.selector" . | nindent 4 }}
  ports:
  - name: http
    port: 8080
    targetPort: http
    protocol: TCP
    appProtocol: http
