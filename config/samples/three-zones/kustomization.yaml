# Three voters, one per zone, so the group survives the loss of any zone. Put your bucket's URL into
# group.yaml, and its credentials into a Secret:
#   kubectl create namespace demo
#   kubectl -n demo create secret generic bucket --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
resources: [namespace.yaml, group.yaml, database.yaml]
