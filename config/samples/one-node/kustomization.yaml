# One node and a database. Put your bucket's URL into group.yaml, and its credentials into a Secret:
#   kubectl create namespace demo
#   kubectl -n demo create secret generic bucket --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
resources: [namespace.yaml, group.yaml, database.yaml]
