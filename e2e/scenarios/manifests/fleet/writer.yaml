# An application that writes through a failover. It reads its Secret once, and is never restarted.
apiVersion: v1
kind: Pod
metadata:
  name: writer
  namespace: fleet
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
    args: [keep-trying]
    env:
    - name: ORION_CA
      valueFrom:
        secretKeyRef: {name: appdb-db, key: ca.crt}
    envFrom:
    - secretRef:
        name: appdb-db
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
