# `helm test` checks that the image can be pulled and runs under the restricted Pod Security Standard.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "orion.name" . }}-test
  namespace: {{ .Release.Namespace | quote }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
  {{- include "orion.hookMetadata" (list . $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "orion.hook" . | nindent 2 }}
  containers:
  - name: version
    args: [--version]
    {{- include "orion.container" . | nindent 4 }}
