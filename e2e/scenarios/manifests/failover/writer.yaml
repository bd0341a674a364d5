# An application that writes for ever. It exits at the first request that fails, and the kubelet restarts it.
apiVersion: v1
kind: Pod
metadata:
  name: writer
  namespace: failover
spec:
  restartPolicy: Always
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
