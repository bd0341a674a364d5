apiVersion: batch/v1
kind: CronJob
metadata:
  name: lake
  namespace: demo
spec:
  schedule: "15 * * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A run that hangs must not prevent the next one.
      activeDeadlineSeconds: 21600
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            seccompProfile:
              type: RuntimeDefault
          containers:
          - name: export
            # Use the image of the group's nodes.
            image: orion:0.3.0
            # Each run rewrites the databases that have changed, removes dropped ones, and keeps a week of snapshots.
            args: [db, export, --all, "s3://analytics/orion", --format, iceberg, --prune, --keep-snapshots, "168"]
            env:
            # This Service leads to the group's leader, on which a long export does not expire.
            - name: ORION_URL
              value: http://main-rw.demo.svc:8091
            # The operator writes and renews this Secret, because token.yaml declares it.
            - name: ORION_AUTH_TOKEN
              valueFrom: {secretKeyRef: {name: lake-token, key: ORION_AUTH_TOKEN}}
            # If the group serves TLS, use https:// above and add:
            # - {name: ORION_CA_CERT, value: /etc/orion/ca.crt}
            # AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION.
            envFrom:
            - secretRef:
                name: lake
            resources:
              requests: {cpu: 100m, memory: 256Mi}
              limits: {memory: 1Gi}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: [ALL]
            volumeMounts:
            - name: tmp
              mountPath: /tmp
            - name: ca
              mountPath: /etc/orion
              readOnly: true
          volumes:
          # The Secret has ca.crt only if the group serves TLS.
          - name: ca
            secret:
              secretName: lake-token
              items: [{key: ca.crt, path: ca.crt}]
              optional: true
          # This holds four databases and their Parquet files at a time.
          - name: tmp
            emptyDir: {}
