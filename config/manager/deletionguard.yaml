# Generated from charts/orion by config/generate.
# Foreground deletion would remove a group's pods and keys before the operator's finalizer runs.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: orion-operator-deletion
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [orion-db.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [replicationgroups]
  matchConditions:
  - name: in-the-foreground
    expression: has(request.options.propagationPolicy) && request.options.propagationPolicy == 'Foreground'
  - name: not-abandoned
    expression: "!has(oldObject.metadata.annotations) || !('orion-db.dev/abandon' in oldObject.metadata.annotations)"
  validations:
  - expression: oldObject.?status.?databases.?total.orValue(0) == 0
    message: >-
      the group holds databases, and deletion in the foreground would stop its pods at once; use --cascade=background
      (Argo CD: annotate the group with argocd.argoproj.io/sync-options=Prune=false,Delete=false to keep it)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: orion-operator-deletion
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  policyName: orion-operator-deletion
  validationActions: [Deny]
