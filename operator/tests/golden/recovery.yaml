apiVersion: v1
kind: Pod
metadata:
  annotations:
    orion-db.dev/config: e8bcd1d8f8933654f7d3e260d7a26329
    orion-db.dev/joins: voter
    orion-db.dev/template: "9a3a24cc39dada067e98082a626c794d"
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion-recovery
    orion-db.dev/group: main
  name: main-recovery
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  affinity: {}
  automountServiceAccountToken: false
  containers:
  - args:
    - recover
    - "--config"
    - /etc/orion/config.yaml
    - "--group-is-lost"
    - "--gone-from-dns"
    - "--operation"
    - "5d0f5b6e-0000-4000-8000-000000000001"
    - "--drop-lost"
    - old
    image: "orion:1"
    imagePullPolicy: IfNotPresent
    name: orion
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    terminationMessagePolicy: FallbackToLogsOnError
    volumeMounts:
    - mountPath: /var/lib/orion
      name: data
    - mountPath: /tmp
      name: tmp
    - mountPath: /etc/orion
      name: config
      readOnly: true
    - mountPath: /var/run/secrets/orion-db.dev/store
      name: store
      readOnly: true
    - mountPath: /var/run/secrets/orion-db.dev/peers
      name: peers
      readOnly: true
  enableServiceLinks: false
  restartPolicy: OnFailure
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccountName: main
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints: []
  volumes:
  - emptyDir: {}
    name: tmp
  - configMap:
      defaultMode: 292
      items:
      - key: recovery.yaml
        path: config.yaml
      name: main
    name: config
  - name: store
    secret:
      defaultMode: 288
      secretName: s3
  - name: peers
    secret:
      defaultMode: 288
      secretName: main-peers
  - emptyDir: {}
    name: data
