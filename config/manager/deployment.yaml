# Generated from charts/orion by config/generate.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: orion-operator
      app.kubernetes.io/instance: "orion"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: orion
        app.kubernetes.io/name: orion-operator
        app.kubernetes.io/part-of: orion
    spec:
      serviceAccountName: orion-operator
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: operator
        args: [run]
        image: "orion-operator:0.3.0"
        imagePullPolicy: IfNotPresent
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        env:
        - name: ORION_IMAGE
          value: "orion:0.3.0"
        - name: RUST_LOG
          value: "info"
        - name: ORION_LEASE_NAME
          value: orion-operator
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        ports:
        - name: http
          containerPort: 8080
          protocol: TCP
        livenessProbe:
          httpGet:
            path: /livez
            port: http
          periodSeconds: 10
          failureThreshold: 3
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 2
          failureThreshold: 3
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: orion-operator
                  app.kubernetes.io/instance: "orion"
