apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
data:
  main-a-0.yaml: |
    auth:
      public_keys:
      - cHVibGljIGtleQ
    cluster:
      advertise: "main-a-0-0.main-peers.prod.svc:8191"
      listen: "0.0.0.0:8191"
      peers:
      - "main-a-0-0.main-peers.prod.svc:8191"
      - "main-a-1-0.main-peers.prod.svc:8191"
      role: voter
      tls:
        authority: /var/run/secrets/orion-db.dev/peers/ca.crt
        certificate: /var/run/secrets/orion-db.dev/peers/tls.crt
        key: /var/run/secrets/orion-db.dev/peers/tls.key
    data_dir: /var/lib/orion
    default_database: ""
    group: main
    listen: "0.0.0.0:8091"
    log:
      format: json
    materialize:
      database_overlay_bytes: 67108864
      node_overlay_bytes: 536870912
    object_store:
      credentials_dir: /var/run/secrets/orion-db.dev/store
      region: eu-central-1
      url: "s3://bucket/orion"
    public_url: "http://main.prod.svc:8091"
  main-a-1.yaml: |
    auth:
      public_keys:
      - cHVibGljIGtleQ
    cluster:
      advertise: "main-a-1-0.main-peers.prod.svc:8191"
      listen: "0.0.0.0:8191"
      peers:
      - "main-a-0-0.main-peers.prod.svc:8191"
      - "main-a-1-0.main-peers.prod.svc:8191"
      role: read_replica
      tls:
        authority: /var/run/secrets/orion-db.dev/peers/ca.crt
        certificate: /var/run/secrets/orion-db.dev/peers/tls.crt
        key: /var/run/secrets/orion-db.dev/peers/tls.key
    data_dir: /var/lib/orion
    default_database: ""
    group: main
    listen: "0.0.0.0:8091"
    log:
      format: json
    materialize:
      database_overlay_bytes: 67108864
      node_overlay_bytes: 536870912
    object_store:
      credentials_dir: /var/run/secrets/orion-db.dev/store
      region: eu-central-1
      url: "s3://bucket/orion"
    public_url: "http://main.prod.svc:8091"
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/service: all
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
  ports:
  - appProtocol: http
    name: http
    port: 8091
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
  ports:
  - appProtocol: http
    name: http
    port: 8091
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/leader: "true"
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
  ports:
  - appProtocol: http
    name: http
    port: 8091
    protocol: TCP
    targetPort: http
  selector:
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
    orion-db.dev/leader: "false"
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
  labels:
    app.kubernetes.io/instance: main
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/group: main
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
