# `helm test` checks that the image can be pulled and runs under the restricted Pod Security Standard.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "orion.name" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    app.kubernetes.io/part-of: orion
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "orion.hook" . | nindent 2 }}
  containers:
  - name: version
    args: [--version]
    {{- include "orion.container" . | nindent 4 }}
