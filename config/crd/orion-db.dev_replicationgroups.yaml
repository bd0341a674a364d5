# Generated from crds/src by `make generate`; changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: replicationgroups.orion-db.dev
spec:
  group: orion-db.dev
  names:
    categories:
    - orion
    kind: ReplicationGroup
    plural: replicationgroups
    shortNames:
    - rg
    singular: replicationgroup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.ready
      name: Ready
      type: string
    - jsonPath: .status.leader.pod
      name: Leader
      type: string
    - jsonPath: .status.databases.total
      name: DBs
      type: integer
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.message
      name: Why
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Nodes that agree by Raft, and the SQLite databases they hold.
        properties:
          spec:
            description: What a group is to be.
            properties:
              allowedNamespaces:
                default: {}
                description: From where Databases may refer to this group.
                properties:
                  from:
                    default: Same
                    description: Which namespaces.
                    enum:
                    - Same
                    - Selector
                    - All
                    type: string
                  matchLabels:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    description: "With `from: Selector`: labels that a namespace must have. Without any, no other namespace is let in."
                    maxProperties: 64
                    type: object
                type: object
              auth:
                default: {}
                description: Who may do what.
                properties:
                  audience:
                    description: "The names by which a token's `aud` claim may address this group. A token for any other audience is refused."
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 8
                    type: array
                    x-kubernetes-list-type: atomic
                  keyLifetime:
                    description: "How long a key signs tokens before another one takes its place, an hour at least; absent until the annotation `orion-db.dev/rotate-token` asks."
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  mode:
                    default: Token
                    description: Whether requests need a token.
                    enum:
                    - Token
                    - None
                    type: string
                  rotationOverlap:
                    default: "24h"
                    description: How long an old key is believed when all Secrets have tokens of its successor.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  tokenLifetime:
                    description: How long tokens of the operator live, ten minutes at least; absent for ever.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  trustedKeys:
                    description: "Secrets with `token.pub`: further keys whose tokens are believed."
                    items:
                      description: An object of the same namespace.
                      properties:
                        name:
                          description: Its name.
                          maxLength: 253
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 8
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                type: object
                x-kubernetes-validations:
                - message: "auth: mode does not change, because nodes, operator and applications would disagree about tokens meanwhile; make another group"
                  rule: "!has(self.mode) || !has(oldSelf.mode) || self.mode == oldSelf.mode"
              bootstrap:
                default: {}
                description: How the group begins.
                properties:
                  dropLost:
                    description: |-
                      With `policy: Recover`: databases that are given up if the object store does not have their pages any more. One that
                      is not named stops the recovery.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                    maxItems: 100
                    type: array
                    x-kubernetes-list-type: atomic
                  policy:
                    default: New
                    description: What is to become of a group that began in this object store under the same name.
                    enum:
                    - New
                    - Recover
                    type: string
                type: object
                x-kubernetes-validations:
                - message: "bootstrap: dropLost needs policy Recover"
                  rule: "!has(self.dropLost) || self.dropLost.size() == 0 || self.policy == 'Recover'"
              cache:
                description: What each node keeps of the object store.
                properties:
                  diskBytes:
                    description: |-
                      Pages that memory has no room for, on the member's disk, as far as 3Gi of that stay free; 4Gi where it is left out, 0 for none. Best twice what is in use. The pods'
                      memory needs a hundredth of it.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  pageBytes:
                    description: Pages of all databases; 128Mi where it is left out. The pods' memory needs room for it.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  wakingBytes:
                    description: |-
                      A cold database of up to half of this is read whole, and so much in five seconds; 64Mi where it is left out. 0 where the
                      link to the object store has 100 Mbit/s or less.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                type: object
                x-kubernetes-validations:
                - message: "cache.pageBytes: at least 1Mi (500m is half a byte; write 500M or 500Mi)"
                  rule: "!has(self.pageBytes) || !isQuantity(string(self.pageBytes)) || quantity(string(self.pageBytes)).compareTo(quantity('1Mi')) >= 0"
                - message: "cache.wakingBytes: at most 2Gi"
                  rule: "!has(self.wakingBytes) || !isQuantity(string(self.wakingBytes)) || quantity(string(self.wakingBytes)).compareTo(quantity('2Gi')) <= 0"
              deletionPolicy:
                default: Retain
                description: |-
                  What happens to the data with the object. Retain leaves it in the object store, and the disks. Delete waits until no database is
                  left, and then deletes all that the group has there, whatever `tombstoneRetention` says, and its members' disks.
                enum:
                - Retain
                - Delete
                type: string
              drain:
                default: false
                description: "Moves all databases to `failover.standbyGroups`, and keeps new databases out."
                type: boolean
              failover:
                default: {}
                description: What happens when the whole group is gone.
                properties:
                  automatic:
                    default: false
                    description: Promote standbys without a person. Costs writes while the object store is away.
                    type: boolean
                  maxStaleness:
                    default: "10s"
                    description: How far a standby may lag to be promoted.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  promoteAfter:
                    default: "30s"
                    description: How long the group must be gone before.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  standbyGroups:
                    description: The groups that a drain moves databases to, in order of preference.
                    items:
                      description: A ReplicationGroup.
                      properties:
                        name:
                          description: Its name.
                          maxLength: 30
                          minLength: 1
                          type: string
                        namespace:
                          description: Its namespace; absent for this object's own.
                          maxLength: 63
                          type: string
                      required:
                      - name
                      type: object
                    maxItems: 4
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              hibernated:
                default: false
                description: No pods; volumes and objects stay.
                type: boolean
              home:
                description: Where writes belong.
                properties:
                  cloud:
                    description: Name of the cloud.
                    maxLength: 63
                    type: string
                  region:
                    description: Name of the region.
                    maxLength: 63
                    type: string
                required:
                - region
                type: object
              image:
                description: Image of the nodes; absent for the one that the operator brings, chosen once and then kept.
                maxLength: 512
                type: string
              imagePullPolicy:
                default: IfNotPresent
                description: When the image is pulled.
                enum:
                - IfNotPresent
                - Always
                - Never
                type: string
              imagePullSecrets:
                description: Secrets of the registry.
                items:
                  description: An object of the same namespace.
                  properties:
                    name:
                      description: Its name.
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              limits:
                default: {}
                description: What the group takes.
                properties:
                  concurrentMoves:
                    default: 4
                    description: How many databases leave the group at a time, also during a drain.
                    format: int32
                    maximum: 64
                    minimum: 1
                    type: integer
                  databaseSize:
                    description: Size of a database that names no limit of its own.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  databases:
                    default: 10000
                    description: Most databases.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: "limits.databaseSize: at least 64Ki (500m is half a byte; write 500M or 500Mi)"
                  rule: "!has(self.databaseSize) || !isQuantity(string(self.databaseSize)) || quantity(string(self.databaseSize)).compareTo(quantity('64Ki')) >= 0"
              log:
                default: {}
                description: The log's archive in the object store.
                properties:
                  archiveInterval:
                    default: "1s"
                    description: What may be lost if all disks are.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  archiveRetention:
                    default: "168h"
                    description: How far back any point can be restored.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
              memberSets:
                description: Sets of alike members.
                items:
                  description: Members that are alike.
                  properties:
                    antiAffinity:
                      default: Preferred
                      description: Whether two members may share a machine.
                      enum:
                      - Preferred
                      - Required
                      type: string
                    location:
                      description: Where they are to run.
                      properties:
                        cloud:
                          description: "Label `orion-db.dev/cloud`."
                          maxLength: 63
                          type: string
                        region:
                          description: "Label `topology.kubernetes.io/region`."
                          maxLength: 63
                          type: string
                        zones:
                          description: "Label `topology.kubernetes.io/zone`: one of these."
                          items:
                            maxLength: 63
                            type: string
                          maxItems: 8
                          type: array
                          x-kubernetes-list-type: set
                      type: object
                    name:
                      description: Part of the pods' names.
                      maxLength: 12
                      type: string
                      x-kubernetes-validations:
                      - message: "a to z and 0 to 9, beginning with a letter, and no dash: names of Pods are made from it"
                        rule: "self.matches('^[a-z][a-z0-9]*$')"
                    pod:
                      default: {}
                      description: What differs in their pods.
                      properties:
                        affinity:
                          description: As in a pod; the group's own rules are added to it.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        annotations:
                          additionalProperties:
                            maxLength: 4096
                            type: string
                          description: Further annotations.
                          maxProperties: 64
                          type: object
                        labels:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          description: Further labels.
                          maxProperties: 64
                          type: object
                        nodeSelector:
                          additionalProperties:
                            maxLength: 63
                            type: string
                          description: Labels that the machine must have.
                          maxProperties: 64
                          type: object
                        priorityClassName:
                          description: As in a pod.
                          maxLength: 253
                          type: string
                        runtimeClassName:
                          description: As in a pod.
                          maxLength: 253
                          type: string
                        schedulerName:
                          description: As in a pod.
                          maxLength: 253
                          type: string
                        securityContext:
                          description: |-
                            Replaces the default security context of the pod, which runs it with user, group and fsGroup 65532. On
                            OpenShift, which assigns these itself, write `{runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}`.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        terminationGracePeriodSeconds:
                          default: 60
                          description: How long a node may take to hand over and to stop, with the 5 s for which it goes on until the Services know.
                          format: int32
                          maximum: 3600
                          minimum: 10
                          type: integer
                        tolerations:
                          description: As in a pod.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 32
                          type: array
                          x-kubernetes-list-type: atomic
                        topologySpreadConstraints:
                          description: As in a pod, instead of the group's own.
                          items:
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          maxItems: 32
                          type: array
                          x-kubernetes-list-type: atomic
                      type: object
                    replicas:
                      description: How many.
                      format: int32
                      maximum: 15
                      minimum: 0
                      type: integer
                    resources:
                      description: Processor and memory of each.
                      properties:
                        limits:
                          additionalProperties:
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                          description: What is never passed.
                          maxProperties: 64
                          type: object
                        requests:
                          additionalProperties:
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                          description: What is set aside.
                          maxProperties: 64
                          type: object
                      type: object
                    role:
                      default: Voter
                      description: What they are there for.
                      enum:
                      - Voter
                      - Learner
                      - ReadReplica
                      type: string
                    storage:
                      description: Their disks.
                      properties:
                        onScaleDown:
                          default: Retain
                          description: What becomes of the disk of a member that was removed.
                          enum:
                          - Retain
                          - Delete
                          type: string
                        size:
                          description: May grow later.
                          maxLength: 32
                          pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                          x-kubernetes-int-or-string: true
                          x-kubernetes-validations:
                          - message: write an amount as 10Gi, 500Mi, 500m or 1024
                            rule: isQuantity(string(self))
                        storageClassName:
                          description: Absent for the cluster's default.
                          maxLength: 253
                          type: string
                      required:
                      - size
                      type: object
                      x-kubernetes-validations:
                      - message: "storage.size: may only grow"
                        rule: "[string(self.size)].all(amount, !isQuantity(amount) || quantity(amount).compareTo(quantity(string(oldSelf.size))) >= 0)"
                      - message: "storageClassName: cannot change; add a set with the new class, then remove this one"
                        rule: "has(self.storageClassName) == has(oldSelf.storageClassName) && (!has(self.storageClassName) || self.storageClassName == oldSelf.storageClassName)"
                  required:
                  - name
                  - replicas
                  - storage
                  type: object
                  x-kubernetes-validations:
                  - message: "role: cannot change; add a set with the new role, then remove this one"
                    rule: "self.role == oldSelf.role"
                maxItems: 8
                minItems: 1
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              mode:
                default: Manual
                description: Where voters and readers may be. All but Manual need regions.
                enum:
                - Manual
                - SingleRegion
                - RegionalPrimary
                - DualCloudQuorum
                - FollowTheTenant
                - ReadGlobalWriteHome
                type: string
              networkPolicy:
                default: true
                description: Whether only nodes of the group reach the peers' port.
                type: boolean
              objectStore:
                description: The lasting home of all data.
                properties:
                  caBundleSecret:
                    description: "Secret with `ca.crt`: authorities that are believed beside the system's."
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  credentialsSecret:
                    description: Secret whose keys are the store's variables, such as AWS_ACCESS_KEY_ID. Changes need no restart.
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  endpoint:
                    description: "URL of a server that is not the cloud's own, without the bucket. With http:// nothing is encrypted."
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: "write https://host or http://host:port"
                      rule: "self.matches('^https?://([^/ ?#@:]+|.[0-9a-fA-F:.]+])(:([1-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?(/[^ ?#]*)?$')"
                  pathStyle:
                    default: false
                    description: Whether the bucket stands in the path and not in the host's name, as MinIO wants it.
                    type: boolean
                  region:
                    description: Region of the bucket.
                    maxLength: 63
                    type: string
                  url:
                    description: "Bucket and prefix: s3://, gs://, az://, or file:// for a folder that all nodes see."
                    maxLength: 1024
                    type: string
                    x-kubernetes-validations:
                    - message: "write s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///folder; the server's address goes into endpoint"
                      rule: "self.matches('^((s3|gs|az)://[^/]+(/.*)?|file:///.+)$')"
                    - message: no part of the prefix may be empty, . or ..
                      rule: "!self.matches('^[a-z0-9]+://[^/]+.*(//|/[.][.]?(/|$))')"
                    - message: "no password, ? or #; credentials go into credentialsSecret"
                      rule: "!self.matches('[?#]|^[a-z0-9]+://[^/]*[@ ]')"
                  workloadIdentity:
                    description: "A ServiceAccount that the cloud knows, instead of a Secret. On Azure the pods also need the label `azure.workload.identity/use: \"true\"`."
                    properties:
                      serviceAccountName:
                        description: Its name, in the group's namespace; a person makes it.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - serviceAccountName
                    type: object
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: "objectStore.url: cannot change; make a group at the new URL and move the databases"
                  rule: "self.url == oldSelf.url"
                - message: "objectStore: set exactly one of credentialsSecret and workloadIdentity (neither for file://)"
                  rule: "[has(self.credentialsSecret), has(self.workloadIdentity), self.url.startsWith('file:')].filter(x, x).size() == 1"
                - message: "objectStore.endpoint: with a workloadIdentity on Azure it names the account; write https://<account>.blob.core.windows.net"
                  rule: "!self.url.startsWith('az:') || !has(self.workloadIdentity) || has(self.endpoint)"
              overlay:
                default: {}
                description: Pages that are committed and not yet in the object store.
                properties:
                  databaseBytes:
                    default: "64Mi"
                    description: Most of one database; then its writes wait.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  nodeBytes:
                    default: "512Mi"
                    description: Most of one node.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                type: object
                x-kubernetes-validations:
                - message: "overlay.databaseBytes: at least 8Mi, from which on pages go to the object store"
                  rule: "!has(self.databaseBytes) || !isQuantity(string(self.databaseBytes)) || quantity(string(self.databaseBytes)).compareTo(quantity('8Mi')) >= 0"
                - message: "overlay.nodeBytes: at least overlay.databaseBytes; it is 512Mi where it is left out"
                  rule: "!has(self.databaseBytes) || !has(self.nodeBytes) || !isQuantity(string(self.databaseBytes)) || !isQuantity(string(self.nodeBytes)) || quantity(string(self.nodeBytes)).compareTo(quantity(string(self.databaseBytes))) >= 0"
              peers:
                description: Connections between the members.
                properties:
                  timeout:
                    description: A connection is given up when a probe takes longer; 500ms where it is left out. 3s where members are 100 ms and more apart.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
                x-kubernetes-validations:
                - message: "peers.timeout: from 100ms to 5s"
                  rule: "!has(self.timeout) || (duration(self.timeout) >= duration('100ms') && duration(self.timeout) <= duration('5s'))"
              podDisruptionBudget:
                default: true
                description: Whether evictions are held to the quorum.
                type: boolean
              schedulable:
                default: true
                description: Whether Databases may be created here, and whether databases may move here.
                type: boolean
              serviceMonitor:
                default: false
                description: Whether Prometheus' operator is told to collect metrics.
                type: boolean
              services:
                default: {}
                description: What is common to the Services.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 4096
                      type: string
                    description: "The annotations of that Service. With the type ClusterIP they are also the default for `-rw` and `-ro`."
                    maxProperties: 64
                    type: object
                  readOnly:
                    description: "The Service `<group>-ro`, which reaches the followers. By default its type is ClusterIP."
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 4096
                          type: string
                        description: Its annotations.
                        maxProperties: 64
                        type: object
                      type:
                        default: ClusterIP
                        description: Its type.
                        enum:
                        - ClusterIP
                        - LoadBalancer
                        type: string
                    type: object
                  readWrite:
                    description: "The Service `<group>-rw`, which reaches the leader. By default its type is ClusterIP."
                    properties:
                      annotations:
                        additionalProperties:
                          maxLength: 4096
                          type: string
                        description: Its annotations.
                        maxProperties: 64
                        type: object
                      type:
                        default: ClusterIP
                        description: Its type.
                        enum:
                        - ClusterIP
                        - LoadBalancer
                        type: string
                    type: object
                  type:
                    default: ClusterIP
                    description: The type of the Service that has the group's name and reaches every node.
                    enum:
                    - ClusterIP
                    - LoadBalancer
                    type: string
                type: object
              tls:
                default:
                  issuer: Operator
                description: Encryption between nodes, and towards clients.
                properties:
                  clients:
                    default: Disabled
                    description: |-
                      Towards clients: nodes show them the same certificate as each other, for the names of the group's Services. One of `issuer: Secret` must have
                      these names too.
                    enum:
                    - Required
                    - Disabled
                    type: string
                  issuer:
                    default: Operator
                    description: Who makes certificates.
                    enum:
                    - Operator
                    - CertManager
                    - Secret
                    type: string
                  issuerRef:
                    description: |-
                      With `issuer: CertManager`: which of its issuers. One with an authority of its own (`ca`, `vault`, ...): whoever has a
                      certificate of it for the name `orion-peer` is believed to be a node.
                    properties:
                      kind:
                        default: Issuer
                        description: Its kind.
                        enum:
                        - Issuer
                        - ClusterIssuer
                        type: string
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  peers:
                    default: Required
                    description: Between the nodes, both sides with certificates.
                    enum:
                    - Required
                    - Disabled
                    type: string
                  secret:
                    description: "With `issuer: Secret`: a Secret with `ca.crt`, `tls.crt` and `tls.key`."
                    properties:
                      name:
                        description: Its name.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "tls: CertManager needs issuerRef, Secret needs secret, and only those"
                  rule: "(self.issuer == 'CertManager') == has(self.issuerRef) && (self.issuer == 'Secret') == has(self.secret)"
                - message: "tls: peers, issuer and issuerRef do not change, because nodes would not believe each other meanwhile; make another group"
                  rule: "(!has(self.peers) || !has(oldSelf.peers) || self.peers == oldSelf.peers) && (!has(self.issuer) || !has(oldSelf.issuer) || self.issuer == oldSelf.issuer) && has(self.issuerRef) == has(oldSelf.issuerRef) && (!has(self.issuerRef) || self.issuerRef == oldSelf.issuerRef)"
                - message: "tls: clients: Required needs peers: Required, whose certificate nodes show to clients too"
                  rule: "!has(self.clients) || self.clients == 'Disabled' || !has(self.peers) || self.peers == 'Required'"
                - message: "tls: clients does not change, because applications have the URL; make another group"
                  rule: "!has(self.clients) || !has(oldSelf.clients) || self.clients == oldSelf.clients"
              update:
                default: {}
                description: How new versions come.
                properties:
                  finalize:
                    default: Automatic
                    description: Whether new formats are written once every member knows them. There is no way back after that.
                    enum:
                    - Automatic
                    - Manual
                    type: string
                  strategy:
                    default: Automatic
                    description: Whether pods are restarted when the spec wants it, or when a person says so.
                    enum:
                    - Automatic
                    - Manual
                    type: string
                type: object
            required:
            - memberSets
            - objectStore
            type: object
            x-kubernetes-validations:
            - message: "memberSets: replicas of all Voter sets together must be 1, 3, 5 or 7"
              rule: "[1,3,5,7].exists(n, n == self.memberSets.map(m, m.role == 'Voter' ? m.replicas : 0).sum())"
            - message: "mode: needs home.region and a location.region in every member set; without regions use Manual"
              rule: "self.mode == 'Manual' || (has(self.home) && self.memberSets.all(m, has(m.location) && has(m.location.region)))"
            - message: "mode: with this mode every Voter set must have location.region equal to home.region"
              rule: "!(self.mode in ['SingleRegion','RegionalPrimary','ReadGlobalWriteHome']) || !has(self.home) || self.memberSets.all(m, m.role != 'Voter' || (has(m.location) && has(m.location.region) && m.location.region == self.home.region))"
            - message: "mode DualCloudQuorum: no cloud may hold half of the voters, so a third cloud needs at least a small Voter set"
              rule: "self.mode != 'DualCloudQuorum' || !self.memberSets.all(m, has(m.location) && has(m.location.cloud)) || self.memberSets.all(m, m.role != 'Voter' || 2 * self.memberSets.map(o, o.role == 'Voter' && o.location.cloud == m.location.cloud ? o.replicas : 0).sum() < self.memberSets.map(o, o.role == 'Voter' ? o.replicas : 0).sum())"
            - message: "mode DualCloudQuorum: needs location.cloud in every member set"
              rule: "self.mode != 'DualCloudQuorum' || self.memberSets.all(m, has(m.location) && has(m.location.cloud))"
          status:
            description: What a group is now.
            properties:
              certificateExpires:
                description: When the first certificate expires.
                format: date-time
                type: string
              conditions:
                description: In detail.
                items:
                  description: One thing that is so, or is not, or is not known.
                  properties:
                    lastTransitionTime:
                      description: "When `status` changed last."
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      maxLength: 1024
                      type: string
                    observedGeneration:
                      description: "The `metadata.generation` that this is about."
                      format: int64
                      type: integer
                    reason:
                      description: Why, in CamelCase, for programs.
                      maxLength: 64
                      minLength: 1
                      type: string
                    status:
                      description: Whether it is so.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: What it is about, in CamelCase.
                      maxLength: 64
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              databases:
                description: What it holds.
                properties:
                  total:
                    description: All that are not dropped.
                    format: int32
                    minimum: 0
                    type: integer
                  unmanaged:
                    description: "Those without a Database object: made through the API, never deleted by the operator."
                    format: int32
                    minimum: 0
                    type: integer
                  unmanagedSample:
                    description: The first hundred of their names.
                    items:
                      maxLength: 253
                      type: string
                    maxItems: 100
                    type: array
                    x-kubernetes-list-type: atomic
                type: object
              formatVersion:
                description: The format that is written.
                format: int32
                minimum: 0
                type: integer
              forwardsUntil:
                description: Until when a deleted group stays, to forward the requests for databases that have moved away.
                format: date-time
                type: string
              groupId:
                description: Written once, when the group has begun.
                maxLength: 36
                type: string
              handledDrain:
                description: "Whether `spec.drain` started the group's drain. The spec does not stop a drain that the CLI started."
                type: boolean
              image:
                description: The image in use where the spec names none.
                maxLength: 512
                type: string
              leader:
                description: Who leads.
                properties:
                  nodeId:
                    description: Its node.
                    maxLength: 20
                    type: string
                  pod:
                    description: Its pod.
                    maxLength: 253
                    type: string
                  term:
                    description: Raft's term.
                    format: int64
                    type: integer
                type: object
              members:
                description: All members, and those that come or go.
                items:
                  description: One member.
                  properties:
                    lag:
                      description: Whether a member has what is committed.
                      enum:
                      - None
                      - Behind
                      - Unknown
                      type: string
                    nodeId:
                      description: Its node, which belongs to its disk.
                      maxLength: 20
                      type: string
                    pod:
                      description: Its pod.
                      maxLength: 253
                      type: string
                    role:
                      description: What a member is there for.
                      enum:
                      - Voter
                      - Learner
                      - ReadReplica
                      type: string
                    set:
                      description: Its set.
                      maxLength: 12
                      type: string
                    state:
                      description: What becomes of a member.
                      enum:
                      - Joining
                      - CatchingUp
                      - Ready
                      - Unreachable
                      - Leaving
                      - Lost
                      - Fenced
                      - Hibernated
                      type: string
                    version:
                      description: What it runs.
                      maxLength: 64
                      type: string
                    zone:
                      description: Zone of its machine, where Kubernetes copies that label to pods (PodTopologyLabelsAdmission).
                      maxLength: 63
                      type: string
                  required:
                  - pod
                  type: object
                maxItems: 64
                type: array
                x-kubernetes-list-map-keys:
                - pod
                x-kubernetes-list-type: map
              message:
                description: Why, in one sentence.
                maxLength: 256
                type: string
              nextMember:
                description: "Number of the next member: none is ever used twice, so that one address is one disk for ever."
                format: int32
                minimum: 0
                type: integer
              observedGeneration:
                description: "The `metadata.generation` that this is about."
                format: int64
                type: integer
              phase:
                description: A group in one word.
                enum:
                - Pending
                - Bootstrapping
                - Recovering
                - Ready
                - Scaling
                - Updating
                - Degraded
                - Draining
                - Hibernated
                - Deleting
                - Failed
                type: string
              ready:
                description: "Members that are ready, of those that are wished: `3/3`."
                maxLength: 16
                type: string
              templateRevision:
                description: How the operator renders this group's pods; a newer way waits for a change that restarts them anyway.
                format: int32
                minimum: 0
                type: integer
              version:
                description: The version that all members run.
                maxLength: 64
                type: string
            type: object
        required:
        - spec
        title: ReplicationGroup
        type: object
        x-kubernetes-validations:
        - message: "name: begin it with a letter and use no dots, because its Service has this name"
          rule: "has(self.status) || self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
        - message: "name: at most 30 characters, not ending in -rw, -ro or -peers (names of Pods and Services are made from it)"
          rule: "self.metadata.name.size() <= 30 && !self.metadata.name.matches('-(rw|ro|peers)$')"
        - message: "bootstrap: cannot change once the group exists; make a new group"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.groupId) || self.spec.bootstrap == oldSelf.spec.bootstrap"
    served: true
    storage: true
    subresources:
      status: {}
