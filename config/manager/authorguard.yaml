# Generated from charts/orion by config/generate.
# A group's spec chooses the image, ServiceAccount and Secrets of pods that the operator creates with its own
# permissions. Without this policy, a user who may write groups could use every ServiceAccount of the
# namespace. In the operator's namespace that would expose every Secret of the cluster.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: orion-operator-authors
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [orion-db.dev]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [replicationgroups, fleets]
  matchConditions:
  - name: sets-the-spec
    expression: oldObject == null || object.spec != oldObject.spec
  variables:
  - name: spec
    expression: "request.resource.resource == 'fleets' ? object.spec.template.spec : object.spec"
  validations:
  - expression: >-
      authorizer.group('').resource('pods').namespace(request.namespace).check('create').allowed() ||
      authorizer.group('apps').resource('statefulsets').namespace(request.namespace).check('create').allowed()
    reason: Forbidden
    message: >-
      a group's spec chooses the image, ServiceAccount and Secrets of its pods, so it needs the right to create pods or StatefulSets
      in this namespace; a Database needs neither
  - expression: >-
      !has(variables.spec.tls) || !has(variables.spec.tls.issuerRef) || !has(variables.spec.tls.issuerRef.kind) ||
      variables.spec.tls.issuerRef.kind != 'ClusterIssuer' ||
      authorizer.group('cert-manager.io').resource('certificates').namespace(request.namespace).check('create').allowed()
    reason: Forbidden
    message: >-
      with a ClusterIssuer a group's pods get a certificate that other groups of that issuer trust, so it needs the right to create
      Certificates in this namespace
  # The scope of an external issuer is unknown, so it counts as cluster-wide.
  - expression: >-
      (variables.spec.?tls.?clientCertificate.?issuerRef.?kind.orValue('Issuer') == 'Issuer' &&
      variables.spec.?tls.?clientCertificate.?issuerRef.?group.orValue('cert-manager.io') == 'cert-manager.io') ||
      authorizer.group('cert-manager.io').resource('certificates').namespace(request.namespace).check('create').allowed()
    reason: Forbidden
    message: >-
      tls.clientCertificate with a ClusterIssuer or an external issuer gives a group's pods a certificate for any name, so it needs
      the right to create Certificates in this namespace
  - expression: >-
      !variables.spec.?services.?templates.hasValue() ||
      dyn(variables.spec.services.templates).all(name, !has(dyn(variables.spec.services.templates)[name].spec)) ||
      authorizer.group('').resource('services').namespace(request.namespace).check('create').allowed()
    reason: Forbidden
    message: >-
      the spec of a Service's template can claim node ports and external addresses, so it needs the right to create Services in this
      namespace
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: orion-operator-authors
  labels:
    app.kubernetes.io/instance: orion
    app.kubernetes.io/name: orion-operator
    app.kubernetes.io/part-of: orion
spec:
  policyName: orion-operator-authors
  validationActions: [Deny]
