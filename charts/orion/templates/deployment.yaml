apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "orion.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "orion.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "orion.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "orion.labelsWith" (list . .Values.podLabels) | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "orion.account" . }}
      terminationGracePeriodSeconds: 30
      {{- include "orion.pod" . | nindent 6 }}
      containers:
      - name: operator
        args: [run{{ range .Values.extraArgs }}, {{ quote . }}{{ end }}]
        {{- include "orion.container" . | nindent 8 }}
        env:
        - name: ORION_IMAGE
          value: "{{ include "orion.registry" . }}{{ .Values.nodeImage.repository }}:{{ .Values.nodeImage.tag | default .Chart.AppVersion }}"
        {{- with .Values.namespaces }}
        - name: ORION_NAMESPACES
          value: {{ join "," . | quote }}
        {{- end }}
        {{- with .Values.sourceUrls }}
        - name: ORION_SOURCE_URLS
          value: {{ join "," . | quote }}
        {{- end }}
        - name: RUST_LOG
          value: {{ .Values.log | quote }}
        - name: ORION_LEASE_NAME
          value: {{ include "orion.name" . }}
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraEnvFrom }}
        envFrom:
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        volumeMounts:
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: http
          containerPort: 8080
          protocol: TCP
        livenessProbe:
          httpGet:
            path: /livez
            port: http
          periodSeconds: 10
          failureThreshold: 3
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 2
          failureThreshold: 3
      {{- with .Values.extraVolumes }}
      volumes:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "orion.selector" . | nindent 18 }}
        {{- end }}
