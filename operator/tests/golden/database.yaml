apiVersion: v1
data:
  LIBSQL_AUTH_TOKEN: "YS5iLmM="
  LIBSQL_URL: "aHR0cDovL2FwcC53ZWIuc3ZjOjgwOTEvd2ViLmFwcC8="
  database: "d2ViLmFwcA=="
  host: "YXBwLndlYi5zdmM="
  port: "ODA5MQ=="
  provider: "b3Jpb24="
  token: "YS5iLmM="
  type: bGlic3Fs
  uri: "aHR0cDovL2FwcC53ZWIuc3ZjOjgwOTEvd2ViLmFwcC8="
kind: Secret
metadata:
  labels:
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/database: app
  name: app-db
  namespace: web
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Database
    name: app
    uid: "5d0f5b6e-0000-4000-8000-000000000002"
type: servicebinding.io/libsql
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/managed-by: orion-operator
    app.kubernetes.io/name: orion
    orion-db.dev/database: app
  name: app
  namespace: web
  ownerReferences:
  - apiVersion: orion-db.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: Database
    name: app
    uid: "5d0f5b6e-0000-4000-8000-000000000002"
spec:
  externalName: main.prod.svc.cluster.local
  type: ExternalName
