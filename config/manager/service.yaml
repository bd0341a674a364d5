# Generated from charts/orion by config/generate.
apiVersion: v1
kind: Service
metadata:
  name: orion-operator
  namespace: "orion-system"
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  selector:
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/instance: "orion"
  ports:
  - name: http
    port: 8080
    targetPort: http
    protocol: TCP
    appProtocol: http
