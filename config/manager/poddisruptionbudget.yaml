# Generated from charts/orion by config/generate.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: orion-operator
      app.kubernetes.io/instance: "orion"
