# A Fleet whose groups have three voters, one per zone. It adds and removes groups, and gives each a standby. Put
# your bucket's URL into fleet.yaml, and its credentials into a Secret:
#   kubectl create namespace demo
#   kubectl -n demo create secret generic bucket --from-literal=AWS_ACCESS_KEY_ID=… --from-literal=AWS_SECRET_ACCESS_KEY=…
resources: [namespace.yaml, fleet.yaml]
