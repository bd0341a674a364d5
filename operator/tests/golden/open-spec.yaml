apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  annotations:
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  annotations:
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main-clients
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  dnsNames:
  - db.example.com
  issuerRef:
    kind: ClusterIssuer
    name: acme
  secretName: main-clients
  secretTemplate:
    annotations:
      owner: data
    labels:
      app.kubernetes.io/name: ignored
      team: data
---
apiVersion: v1
data: {}
kind: ConfigMap
metadata:
  annotations:
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    external: "true"
    orion-db.dev/template-fields: ipFamilyPolicy,type
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/service: all
    team: data
  name: main
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: tcp
    name: http
    nodePort: 30091
    port: 8091
    protocol: TCP
    targetPort: http
  - appProtocol: tcp
    name: grpc
    port: 50051
    protocol: TCP
    targetPort: grpc
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    orion-db.dev/template-fields: ipFamilyPolicy
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main-rw
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: tcp
    name: http
    port: 8091
    protocol: TCP
    targetPort: http
  - appProtocol: tcp
    name: grpc
    port: 50051
    protocol: TCP
    targetPort: grpc
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/leader: "true"
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    orion-db.dev/template-fields: ipFamilyPolicy
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main-ro
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: tcp
    name: http
    port: 8091
    protocol: TCP
    targetPort: http
  - appProtocol: tcp
    name: grpc
    port: 50051
    protocol: TCP
    targetPort: grpc
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/leader: "false"
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    orion-db.dev/template-fields: ipFamilyPolicy
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main-peers
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  clusterIP: None
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: tcp
    name: peers
    port: 8191
    protocol: TCP
    targetPort: peers
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  minAvailable: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: orion
      orion-db.dev/group: main
      orion-db.dev/role: voter
  unhealthyPodEvictionPolicy: IfHealthyBudget
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    team: data
  name: main
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  ingress:
  - ports:
    - port: 8091
      protocol: TCP
    - port: 50051
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: orion
          orion-db.dev/group: main
    ports:
    - port: 8191
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: orion
      orion-db.dev/group: main
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    orion-db.dev/joins: voter
    orion-db.dev/template: "3984315d212ffab47b38a3e64e8eee28"
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/member: main-a-0
    orion-db.dev/set: a
    team: data
  name: main-a-0
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      orion-db.dev/group: main
      orion-db.dev/member: main-a-0
  serviceName: main-peers
  template:
    metadata:
      annotations:
        orion-db.dev/config: ce69e8dece6342585978d5da2e010cf3
        orion-db.dev/joins: voter
        orion-db.dev/template: "3984315d212ffab47b38a3e64e8eee28"
        owner: data
      labels:
        app.kubernetes.io/instance: main
        app.kubernetes.io/managed-by: orion-operator
        app.kubernetes.io/name: orion
        orion-db.dev/group: main
        orion-db.dev/member: main-a-0
        orion-db.dev/set: a
        team: data
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: orion
                  orion-db.dev/group: main
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - server
        - "--config"
        - /etc/orion/config.yaml
        env:
        - name: HTTPS_PROXY
          value: "http://proxy:3128"
        envFrom:
        - secretRef:
            name: more
        image: "orion:1"
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 5
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: http
          periodSeconds: 10
          timeoutSeconds: 3
        name: orion
        ports:
        - containerPort: 8091
          name: http
          protocol: TCP
        - containerPort: 50051
          name: grpc
          protocol: TCP
        - containerPort: 8191
          name: peers
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 2
          timeoutSeconds: 3
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 150
          httpGet:
            path: /livez
            port: http
          periodSeconds: 2
          timeoutSeconds: 3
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
        - mountPath: /var/run/secrets/orion-db.dev/outbound-ca
          name: outbound-ca
          readOnly: true
        - mountPath: /var/run/secrets/orion-db.dev/peers
          name: peers
          readOnly: true
        - mountPath: /var/run/secrets/orion-db.dev/signer
          name: signer
          readOnly: true
        - mountPath: /var/run/secrets/orion-db.dev/clients
          name: clients
          readOnly: true
        - mountPath: /extra
          name: extra
      enableServiceLinks: false
      initContainers:
      - image: "proxy:1"
        name: proxy
        restartPolicy: Always
      - image: "prepare:1"
        name: prepare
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
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: orion
            orion-db.dev/group: main
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
      - configMap:
          defaultMode: 292
          items:
          - key: main-a-0.yaml
            path: config.yaml
          name: main
        name: config
      - name: store
        secret:
          defaultMode: 288
          secretName: s3
      - name: outbound-ca
        secret:
          defaultMode: 288
          secretName: company-ca
      - name: peers
        secret:
          defaultMode: 288
          secretName: main-peers
      - name: signer
        secret:
          defaultMode: 288
          items:
          - key: server.key
            path: server.key
          secretName: own-keys
      - name: clients
        secret:
          defaultMode: 288
          secretName: main-clients
      - emptyDir: {}
        name: extra
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      annotations:
        orion-db.dev/on-scale-down: Retain
        owner: data
      labels:
        app.kubernetes.io/name: ignored
        orion-db.dev/group: main
        orion-db.dev/member: main-a-0
        team: data
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: "10Gi"
---
apiVersion: v1
kind: Pod
metadata:
  annotations:
    orion-db.dev/config: ce69e8dece6342585978d5da2e010cf3
    orion-db.dev/config-file: |
      auth:
        public_keys: []
        signing_key_file: /var/run/secrets/orion-db.dev/signer/server.key
      cluster:
        advertise: "main-a-0-0.main-peers.prod.svc:8191"
        listen: "[::]:8191"
        peers: []
        role: voter
        tls:
          authority: /var/run/secrets/orion-db.dev/peers/ca.crt
          certificate: /var/run/secrets/orion-db.dev/peers/tls.crt
          key: /var/run/secrets/orion-db.dev/peers/tls.key
      data_dir: /var/lib/orion
      default_database: ""
      group: main
      grpc:
        listen: "[::]:50051"
      http:
        tls:
          certificate: /var/run/secrets/orion-db.dev/peers/tls.crt
          key: /var/run/secrets/orion-db.dev/peers/tls.key
          optional: true
          public:
            certificate: /var/run/secrets/orion-db.dev/clients/tls.crt
            key: /var/run/secrets/orion-db.dev/clients/tls.key
      listen: "[::]:8091"
      log:
        filter: debug
        format: json
      materialize:
        database_overlay_bytes: 67108864
        node_overlay_bytes: 536870912
      object_store:
        credentials_dir: /var/run/secrets/orion-db.dev/store
        region: eu-central-1
        url: "s3://bucket/orion"
      outbound:
        ca_file: /var/run/secrets/orion-db.dev/outbound-ca/ca.crt
      public_url: "https://db.example.com"
    orion-db.dev/joins: voter
    orion-db.dev/template: "7296fb9b73c20fcaf0380b6537823790"
    owner: data
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion-check
    orion-db.dev/group: main
    team: data
  name: main-check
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
    - server
    - "--check"
    - "--config"
    - /etc/orion/config.yaml
    env:
    - name: HTTPS_PROXY
      value: "http://proxy:3128"
    envFrom:
    - secretRef:
        name: more
    image: "orion:1"
    imagePullPolicy: IfNotPresent
    name: orion
    resources:
      limits:
        cpu: "500m"
        memory: "256Mi"
      requests:
        cpu: "10m"
        memory: "32Mi"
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
    - mountPath: /var/run/secrets/orion-db.dev/outbound-ca
      name: outbound-ca
      readOnly: true
    - mountPath: /var/run/secrets/orion-db.dev/peers
      name: peers
      readOnly: true
    - mountPath: /var/run/secrets/orion-db.dev/signer
      name: signer
      readOnly: true
    - mountPath: /var/run/secrets/orion-db.dev/clients
      name: clients
      readOnly: true
    - mountPath: /extra
      name: extra
  enableServiceLinks: false
  initContainers:
  - image: "proxy:1"
    name: proxy
    restartPolicy: Always
  - image: "prepare:1"
    name: prepare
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
  - downwardAPI:
      defaultMode: 292
      items:
      - fieldRef:
          fieldPath: "metadata.annotations['orion-db.dev/config-file']"
        path: config.yaml
    name: config
  - name: store
    secret:
      defaultMode: 288
      secretName: s3
  - name: outbound-ca
    secret:
      defaultMode: 288
      secretName: company-ca
  - name: peers
    secret:
      defaultMode: 288
      secretName: main-peers
  - name: signer
    secret:
      defaultMode: 288
      items:
      - key: server.key
        path: server.key
      secretName: own-keys
  - name: clients
    secret:
      defaultMode: 288
      secretName: main-clients
  - emptyDir: {}
    name: extra
  - emptyDir: {}
    name: data
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    orion-db.dev/template-fields: ipFamilyPolicy,type
    owner: data
  labels:
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/fleet: world
    team: data
  name: world-fleet
  namespace: prod
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: false
    controller: false
    kind: ReplicationGroup
    name: main
    uid: "5d0f5b6e-0000-4000-8000-000000000001"
spec:
  ipFamilyPolicy: PreferDualStack
  ports:
  - appProtocol: tcp
    name: grpc
    port: 50051
    protocol: TCP
    targetPort: grpc
  - appProtocol: tcp
    name: http
    port: 8091
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/fleet: world
  type: LoadBalancer
