# Refuses the deletion of a group that has `deleteProtection`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "orion.name" . }}-protected-groups
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [orion-db.dev]
      apiVersions: ["*"]
      operations: [DELETE]
      resources: [replicationgroups]
  validations:
  - expression: "!oldObject.spec.?deleteProtection.orValue(false)"
    reason: Forbidden
    messageExpression: >-
      'the group has spec.deleteProtection; to lift it, run: kubectl -n ' + oldObject.metadata.namespace +
      ' patch replicationgroup ' + oldObject.metadata.name + ' --type=merge -p \'{"spec":{"deleteProtection":false}}\''
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "orion.name" . }}-protected-groups
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  policyName: {{ include "orion.name" . }}-protected-groups
  validationActions: [Deny]
  {{- include "orion.guarded" . }}
---
# Refuses the deletion of such a group's namespace, which would delete its pods, disks and keys. The API server
# evaluates this policy once for each group in the namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ include "orion.name" . }}-protected-namespaces
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  # With Fail, no namespace of the cluster could be deleted while the CRD is missing.
  failurePolicy: Ignore
  paramKind:
    apiVersion: orion-db.dev/v1alpha1
    kind: ReplicationGroup
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      operations: [DELETE]
      resources: [namespaces]
  validations:
  - expression: "!params.spec.?deleteProtection.orValue(false)"
    reason: Forbidden
    messageExpression: >-
      'the namespace holds the group ' + params.metadata.name + ', which has spec.deleteProtection; to lift it, run: kubectl -n ' +
      params.metadata.namespace + ' patch replicationgroup ' + params.metadata.name +
      ' --type=merge -p \'{"spec":{"deleteProtection":false}}\''
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ include "orion.name" . }}-protected-namespaces
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  policyName: {{ include "orion.name" . }}-protected-namespaces
  validationActions: [Deny]
  # Without a namespace here, the parameters come from the namespace that is being deleted.
  paramRef:
    selector: {}
    parameterNotFoundAction: Allow
  {{- include "orion.guarded" . }}
