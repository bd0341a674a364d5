# The sample minio with a second group in the same object-store root, so that databases can move between the
# two. When both groups and the database are Ready, move the database:
#   kubectl apply -f config/samples/two-groups/move.yaml
# Or copy it:
#   kubectl apply -f config/samples/two-groups/branch.yaml
resources: [../minio, group.yaml]
