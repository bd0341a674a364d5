apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: orion
  namespace: demo
spec:
  gatewayClassName: example
  listeners:
  - name: https
    hostname: orion.example.com
    port: 443
    protocol: HTTPS
    tls:
      certificateRefs:
      - name: orion-example-com
