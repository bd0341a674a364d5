# Demo credentials. Do not use them in production.
apiVersion: v1
kind: Secret
metadata:
  name: bucket
  namespace: demo
stringData:
  AWS_ACCESS_KEY_ID: orion-demo
  AWS_SECRET_ACCESS_KEY: orion-demo-secret
---
apiVersion: v1
kind: Service
metadata:
  name: minio
  namespace: demo
spec:
  selector:
    app.kubernetes.io/name: minio
  ports:
  - name: s3
    port: 9000
    targetPort: s3
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: minio
  namespace: demo
spec:
  serviceName: minio
  selector:
    matchLabels:
      app.kubernetes.io/name: minio
  template:
    metadata:
      labels:
        app.kubernetes.io/name: minio
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: minio
        # MinIO no longer publishes images. This is the fork that Pigsty maintains.
        image: pgsty/minio:RELEASE.2026-06-18T00-00-00Z
        # Each top-level directory on its disk is a bucket.
        command: [sh, -c, "mkdir -p /data/bucket && exec minio server /data"]
        env:
        - name: MINIO_ROOT_USER
          valueFrom: {secretKeyRef: {name: bucket, key: AWS_ACCESS_KEY_ID}}
        - name: MINIO_ROOT_PASSWORD
          valueFrom: {secretKeyRef: {name: bucket, key: AWS_SECRET_ACCESS_KEY}}
        ports:
        - name: s3
          containerPort: 9000
        readinessProbe:
          httpGet: {path: /minio/health/ready, port: s3}
          periodSeconds: 2
        securityContext:
          allowPrivilegeEscalation: false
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
          storage: 10Gi
