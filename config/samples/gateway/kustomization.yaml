# The sample minio, reachable from outside the cluster through the Gateway API. The gateway terminates TLS, and
# the nodes check tokens. Put your GatewayClass into gateway.yaml, your host name into all three files, and its
# certificate into a Secret:
#   kubectl -n demo create secret tls orion-example-com --cert=tls.crt --key=tls.key
resources: [../minio, gateway.yaml, routes.yaml]
patches:
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: ReplicationGroup
    metadata: {name: main, namespace: demo}
    spec:
      publicUrl: https://orion.example.com
