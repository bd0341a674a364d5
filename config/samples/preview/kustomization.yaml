# The sample minio with a database for each pull request. The group and the Database appdb admit the namespaces
# that have the label `preview: "true"`. When a pull request opens, your pipeline branches appdb:
#   sed "s/pr-123/pr-$NUMBER/" config/samples/preview/pull-request.yaml | kubectl apply -f -
#   kubectl -n "pr-$NUMBER" wait --for=condition=Ready database/appdb
# When it closes, the pipeline deletes the namespace, which drops the branch:
#   kubectl delete namespace "pr-$NUMBER"
resources: [../minio]
patches:
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: ReplicationGroup
    metadata: {name: main, namespace: demo}
    spec:
      allowedNamespaces: {from: Selector, matchLabels: {preview: "true"}}
# A branch has all data of its source, and its past. Use a source that the previews may read.
- patch: |-
    apiVersion: orion-db.dev/v1alpha1
    kind: Database
    metadata: {name: appdb, namespace: demo}
    spec:
      allowedNamespaces: {from: Selector, matchLabels: {preview: "true"}}
