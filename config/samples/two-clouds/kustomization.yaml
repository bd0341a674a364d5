# A group, its standby in another cloud, and a witness in a third. Put your buckets' URLs into groups.yaml, and
# their credentials into the Secrets s3, gcs and witness of the namespace demo. Label each Node with
# orion-db.dev/cloud.
namespace: demo
resources: [namespace.yaml, groups.yaml, database.yaml]
