{{/* The name of all objects: the release's, so that the default release "orion" gives "orion-operator". */}}
{{- define "orion.name" -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" .Release.Name) -}}
{{- fail "the release name must begin with a letter and contain no dot, because a Service is named after it" -}}
{{- end -}}
{{- printf "%s-operator" (.Release.Name | trunc 54 | trimSuffix "-") -}}
{{- end -}}

{{- define "orion.account" -}}
{{- .Values.serviceAccount.name | default (include "orion.name" .) -}}
{{- end -}}

{{- define "orion.selector" -}}
app.kubernetes.io/name: orion-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The chart's labels, then an object's, then commonLabels, in order of precedence. Takes a list of the root
context and the object's labels. */}}
{{- define "orion.labelsWith" -}}
{{- $own := include "orion.selector" (first .) | fromYaml -}}
{{- merge $own (dict "app.kubernetes.io/part-of" "orion") (last . | default dict) ((first .).Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{/* The labels and annotations of an object. Takes a list of the root context, the object's labels and its
annotations. */}}
{{- define "orion.metadataWith" -}}
labels:
  {{- include "orion.labelsWith" (initial .) | nindent 2 }}
{{- with merge (dict) (last . | default dict) ((first .).Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "orion.metadata" -}}
{{- include "orion.metadataWith" (list . nil nil) -}}
{{- end -}}

{{/* Hooks lack the selector's labels, so that the operator's Service does not lead to their pods. */}}
{{- define "orion.hookLabels" -}}
{{- $common := omit (.Values.commonLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
{{- merge (dict "app.kubernetes.io/part-of" "orion") $common | toYaml -}}
{{- end -}}

{{/* The labels and annotations of a hook. Takes a list of the root context and the hook's annotations. */}}
{{- define "orion.hookMetadata" -}}
labels:
  {{- include "orion.hookLabels" (first .) | nindent 2 }}
annotations:
  {{- merge (dict) (last .) ((first .).Values.commonAnnotations | default dict) | toYaml | nindent 2 }}
{{- end -}}

{{/* The start of both image names. */}}
{{- define "orion.registry" -}}
{{- with .Values.registry }}{{ trimSuffix "/" . }}/{{ end -}}
{{- end -}}

{{/* In the spec of each pod that runs the operator's image. It names no user: the image has one, and OpenShift assigns another. */}}
{{- define "orion.pod" -}}
securityContext:
  {{- $restricted := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
  {{- mergeOverwrite $restricted (.Values.podSecurityContext | default dict) | toYaml | nindent 2 }}
{{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "dnsConfig" }}
{{- with get $.Values $key }}
{{ toYaml (dict $key .) }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The same for pods that run to completion. They get no podLabels or podAnnotations, which could inject a
sidecar that never exits. */}}
{{- define "orion.hook" -}}
{{ include "orion.pod" . }}
{{- with (.Values.affinity | default dict).nodeAffinity }}
affinity:
  {{- toYaml (dict "nodeAffinity" .) | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The container settings of those pods. */}}
{{- define "orion.container" -}}
image: "{{ include "orion.registry" . }}{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  {{- $restricted := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
  {{- mergeOverwrite $restricted (.Values.securityContext | default dict) | toYaml | nindent 2 }}
{{- end -}}

{{/* Limits a policy binding to the namespaces that the operator watches. */}}
{{- define "orion.guarded" -}}
{{- with .Values.namespaces }}
  matchResources:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: {{ toJson . }}
{{- end }}
{{- end -}}

{{/* The operator's permissions in a watched namespace. It reads and writes the data of Secrets by name, and
fetches only the metadata of all other Secrets. */}}
{{- define "orion.rules" -}}
- apiGroups: [orion-db.dev]
  resources: [fleets]
  verbs: [get, list, watch]
- apiGroups: [orion-db.dev]
  resources: [replicationgroups]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [orion-db.dev]
  resources: [databases, migrationrollouts]
  verbs: [get, list, watch, patch]
- apiGroups: [orion-db.dev]
  resources: [placementmoves]
  verbs: [get, list, watch, create, delete]
- apiGroups: [orion-db.dev]
  resources: [fleets/status, replicationgroups/status, databases/status, placementmoves/status, migrationrollouts/status]
  verbs: [patch]
# Needed where setting blockOwnerDeletion requires permission on the owner's finalizers.
- apiGroups: [orion-db.dev]
  resources: [replicationgroups/finalizers, databases/finalizers]
  verbs: [update]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch]
# The operator lists and watches only metadata, but RBAC cannot express that.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, watch, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch]
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors]
  verbs: [get, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end -}}
