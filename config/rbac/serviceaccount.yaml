# Generated from charts/orion by config/generate.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
