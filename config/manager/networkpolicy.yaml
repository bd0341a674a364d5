# Generated from charts/orion by config/generate.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: orion-operator
      app.kubernetes.io/instance: "orion"
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8080
      protocol: TCP
