# Values of the chart that ask for a group.
group:
  enabled: true
  spec:
    memberSets:
    - name: a
      replicas: 1
      storage:
        size: 1Gi
    objectStore:
      url: s3://bucket/chart
      endpoint: http://s3.store.svc:9000
      pathStyle: true
      credentialsSecret:
        name: bucket
