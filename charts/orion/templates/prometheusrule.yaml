{{- if (.Values.prometheusRule).enabled }}
{{- $values := .Values.prometheusRule }}
{{- $docs := $values.docsUrl | default "docs" | trimSuffix "/" }}
{{- $unknown := $values.disabled | default list }}
{{- $file := .Files.Get "monitoring/alerts.yaml" | fromYaml }}
{{- range $group := $file.groups }}
  {{- $kept := list }}
  {{- range $group.rules }}
    {{- if has .alert $unknown }}
      {{- $unknown = without $unknown .alert }}
    {{- else }}
      {{- $_ := set .annotations "runbook_url" (print $docs (trimPrefix "docs" .annotations.runbook_url)) }}
      {{- $kept = append $kept . }}
    {{- end }}
  {{- end }}
  {{- $_ := set $group "rules" $kept }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "prometheusRule.disabled: there is no alert %s" (join ", " .)) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadataWith" (list . $values.labels nil) | nindent 2 }}
spec:
  {{- toYaml $file | nindent 2 }}
{{- end }}
