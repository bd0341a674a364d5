# An application that reads its Secret once, and writes until it is told to stop. It ends with an error at the
# first request that fails.
apiVersion: v1
kind: Pod
metadata:
  name: writer
  namespace: moves
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: writer
    image: application:0.3.0
    imagePullPolicy: IfNotPresent
    args: [keep-writing]
    envFrom:
    - secretRef:
        name: appdb-db
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
