# The chart's usual values, which config/generate looks for in its output.
commonLabels: {team: data, app.kubernetes.io/part-of: shop}
commonAnnotations: {owner: data}
podSecurityContext: {runAsUser: 1000}
securityContext: {readOnlyRootFilesystem: false}
dnsConfig: {options: [{name: ndots, value: "2"}]}
topologySpreadConstraints:
- {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
extraArgs: ["--listen=0.0.0.0:8080"]
extraEnv: [{name: HTTPS_PROXY, value: "http://proxy.example.com"}]
extraEnvFrom: [{configMapRef: {name: settings}}]
extraVolumes: [{name: authorities, secret: {secretName: authorities}}]
extraVolumeMounts: [{name: authorities, mountPath: /etc/authorities}]
serviceMonitor: {enabled: true}
prometheusRule: {enabled: true}
dashboard: {enabled: true}
