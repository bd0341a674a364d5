resources:
- deployment.yaml
- service.yaml
- poddisruptionbudget.yaml
- networkpolicy.yaml
- deletionguard.yaml
- protectionguard.yaml
- authorguard.yaml
