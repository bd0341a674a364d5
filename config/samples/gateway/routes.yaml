# Every node accepts every request, so the route leads to the Service that has all of them. For a fleet, name
# the Service <fleet>-fleet.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: main
  namespace: demo
spec:
  parentRefs:
  - name: orion
    sectionName: https
  hostnames: [orion.example.com]
  rules:
  - backendRefs:
    - name: main
      port: 8091
    # WebSockets, live queries and exports stay open for longer than a gateway's default timeout.
    timeouts:
      request: 0s
  # /metrics needs no token. A rule without a backend answers with an error, which keeps it inside the cluster.
  - matches:
    - path: {type: PathPrefix, value: /metrics}
