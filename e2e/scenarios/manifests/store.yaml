# An object store for the cluster's groups: the S3 server of the data plane's tests, with a disk.
apiVersion: v1
kind: Namespace
metadata:
  name: store
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: Service
metadata:
  name: s3
  namespace: store
spec:
  selector:
    app.kubernetes.io/name: s3
  ports:
  - name: s3
    port: 9000
    targetPort: s3
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: s3
  namespace: store
spec:
  serviceName: s3
  selector:
    matchLabels:
      app.kubernetes.io/name: s3
  template:
    metadata:
      labels:
        app.kubernetes.io/name: s3
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: s3
        image: s3-server:0.3.0
        imagePullPolicy: IfNotPresent
        args: ["0.0.0.0:9000", /data]
        ports:
        - name: s3
          containerPort: 9000
        readinessProbe:
          tcpSocket: {port: s3}
          periodSeconds: 1
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: data
          mountPath: /data
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 1Gi
