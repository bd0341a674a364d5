# Generated from crds/src by `make generate`; changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fleets.orion-db.dev
spec:
  group: orion-db.dev
  names:
    categories:
    - orion
    kind: Fleet
    plural: fleets
    singular: fleet
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.groups
      name: Groups
      type: string
    - jsonPath: .status.databases
      name: DBs
      type: integer
    - jsonPath: .status.headroomPercent
      name: "Headroom%"
      type: integer
    - jsonPath: .status.message
      name: Why
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A set of ReplicationGroups behind one Service, which the operator adds, removes, protects and upgrades.
        properties:
          spec:
            description: The desired state of a fleet.
            properties:
              groups:
                default:
                  max: 40
                  min: 2
                description: How many groups the Fleet may have. Groups that you have written yourself do not count.
                properties:
                  max:
                    default: 40
                    description: The Fleet adds no group beyond this number.
                    format: int32
                    maximum: 200
                    minimum: 1
                    type: integer
                  min:
                    default: 2
                    description: The Fleet always has this many groups.
                    format: int32
                    maximum: 200
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: "groups.min: must not exceed groups.max"
                  rule: "self.min <= self.max"
              mode:
                default: Auto
                description: "With Plan, the Fleet changes no group, and `status.plan` shows what it would do next."
                enum:
                - Auto
                - Plan
                type: string
              rebalance:
                default: Auto
                description: Whether databases move to even out the groups.
                enum:
                - "Off"
                - Plan
                - Auto
                type: string
              rollout:
                default: {}
                description: The pace of a change of the template.
                properties:
                  finalizeAfter:
                    default: "24h"
                    description: How long after the last group the format level rises. Until then, the earlier image can be restored.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                  soak:
                    default: "30m"
                    description: For how long the updated groups must be Ready before the next group is updated.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
              scaleDown:
                description: Lets the Fleet remove groups. Without it, the Fleet never shrinks.
                properties:
                  after:
                    description: For how long the Fleet must have had a group to spare, before it drains one.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                required:
                - after
                type: object
              standbys:
                default: 1
                description: How many other groups keep a standby of each group.
                format: int32
                maximum: 2
                minimum: 0
                type: integer
              target:
                default: {}
                description: How much a group should hold on average. The Fleet adds a group when it passes any of these.
                properties:
                  bytes:
                    description: The size of the databases. By default their size adds no group.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  cpuPercent:
                    default: 60
                    description: The share of a leader's cores that requests keep busy, averaged over five minutes.
                    format: int32
                    maximum: 100
                    minimum: 1
                    type: integer
                  databases:
                    description: "The number of databases. Defaults to 40 % of the template's `limits.databases`."
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: "target.bytes: must be at least 1Mi (500m is half a byte; write 500M or 500Mi)"
                  rule: "!has(self.bytes) || !isQuantity(string(self.bytes)) || quantity(string(self.bytes)).compareTo(quantity('1Mi')) >= 0"
              template:
                description: What each group is made from. A change reaches one group at a time.
                properties:
                  spec:
                    description: "The spec of a ReplicationGroup, without `fleet` and `failover.standbyGroups`."
                    properties:
                      allowedNamespaces:
                        default: {}
                        description: The namespaces whose Databases may use this group.
                        properties:
                          from:
                            default: Same
                            description: "Which namespaces are admitted: Same, Selector or All."
                            enum:
                            - Same
                            - Selector
                            - All
                            type: string
                          matchLabels:
                            additionalProperties:
                              maxLength: 63
                              type: string
                            description: |-
                              With `from: Selector`: the labels that a namespace must have. If empty, no other namespace is
                              admitted.
                            maxProperties: 64
                            type: object
                        type: object
                      audit:
                        description: The audit log of admin actions and refused tokens.
                        properties:
                          enabled:
                            description: Whether the nodes write the audit log to their standard output.
                            type: boolean
                          writes:
                            description: Whether each statement that writes gets a line too.
                            type: boolean
                        required:
                        - enabled
                        type: object
                      auth:
                        default: {}
                        description: Token authentication and key rotation.
                        properties:
                          audience:
                            description: |-
                              The names by which a token's `aud` claim may address this group. A token for any other audience is
                              refused.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 8
                            type: array
                            x-kubernetes-list-type: atomic
                          jwks:
                            description: Identity providers whose tokens the nodes accept.
                            items:
                              description: An identity provider whose tokens the group accepts.
                              properties:
                                accessClaim:
                                  description: "The claim that says `ro` or `rw`. Tokens without it are then rejected."
                                  maxLength: 512
                                  minLength: 1
                                  type: string
                                adminClaim:
                                  description: "The claim whose value `true` makes an admin. By default no token is one."
                                  maxLength: 512
                                  minLength: 1
                                  type: string
                                audience:
                                  description: "The claim `aud` must have this value."
                                  maxLength: 512
                                  minLength: 1
                                  type: string
                                callOnly:
                                  description: Whether its tokens may only call exposed procedures, whatever they say.
                                  type: boolean
                                database:
                                  description: "The one database that all its tokens are for, in place of `databaseClaim`. It needs `callOnly`."
                                  maxLength: 128
                                  type: string
                                  x-kubernetes-validations:
                                  - message: must contain only a to z, 0 to 9, '-', '_' and '.', and must begin with a letter or digit
                                    rule: "self.matches('^[a-z0-9][-_.a-z0-9]*$')"
                                databaseClaim:
                                  description: The claim with the name of a database, or with a list of names.
                                  maxLength: 512
                                  minLength: 1
                                  type: string
                                databasePrefix:
                                  description: What is put before each of those names.
                                  maxLength: 128
                                  type: string
                                issuer:
                                  description: "The value of the claim `iss`."
                                  maxLength: 512
                                  minLength: 1
                                  type: string
                                permissionsClaim:
                                  description: The claim with rights by table. Tokens without it are then rejected.
                                  maxLength: 512
                                  minLength: 1
                                  type: string
                                url:
                                  description: Where the provider publishes its keys.
                                  maxLength: 2048
                                  pattern: "^https://[^/]+"
                                  type: string
                              required:
                              - audience
                              - issuer
                              - url
                              type: object
                              x-kubernetes-validations:
                              - message: "jwks: set either databaseClaim or database"
                                rule: "has(self.databaseClaim) != has(self.database)"
                              - message: "jwks: database needs callOnly, and cannot have a databasePrefix"
                                rule: "!has(self.database) || (has(self.callOnly) && self.callOnly && !has(self.databasePrefix))"
                              - message: "jwks: a token cannot be an admin's with callOnly; remove adminClaim"
                                rule: "!has(self.adminClaim) || !has(self.callOnly) || !self.callOnly"
                            maxItems: 16
                            type: array
                            x-kubernetes-list-map-keys:
                            - issuer
                            x-kubernetes-list-type: map
                          keyLifetime:
                            description: |-
                              How long a key signs tokens before it is rotated, at least one hour. By default only the annotation
                              `orion-db.dev/rotate-token` starts a rotation.
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                          keySecret:
                            description: |-
                              Your own key for the operator's tokens, as `orion token keys` writes it. It outlives the group. A new
                              key in the Secret starts a rotation, and nothing else does.
                            properties:
                              key:
                                description: The key in the object's data.
                                maxLength: 253
                                minLength: 1
                                type: string
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - key
                            - name
                            type: object
                          mode:
                            default: Token
                            description: Whether requests need a token.
                            enum:
                            - Token
                            - None
                            type: string
                          requireScope:
                            description: |-
                              Whether to refuse a token that names no database and is not an admin token. The tokens that the
                              operator issues are not affected.
                            type: boolean
                          rotationOverlap:
                            default: "24h"
                            description: How long the old key stays trusted after all Secrets have tokens of the new one.
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                          signTokens:
                            description: |-
                              Whether the nodes sign tokens for databases on request. The operator gives them a key for that, in the
                              Secret `<group>-signer`, or in one that the fleet shares. Deleting the Secret revokes those tokens.
                            type: boolean
                          signingKeySecret:
                            description: "With `signTokens`: your own key for the nodes, as `orion token keys server` writes it."
                            properties:
                              key:
                                description: The key in the object's data.
                                maxLength: 253
                                minLength: 1
                                type: string
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - key
                            - name
                            type: object
                          tokenLifetime:
                            description: |-
                              The lifetime of the tokens that the operator issues, at least ten minutes. By default they do not
                              expire.
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                          trustedKeys:
                            description: "Secrets with a `token.pub` entry: additional public keys whose tokens are trusted."
                            items:
                              description: A reference to an object in the same namespace.
                              properties:
                                name:
                                  description: The name of the object.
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
                        - message: "auth: signingKeySecret needs another key than keySecret, because the nodes must not be able to sign admin tokens"
                          rule: "!has(self.keySecret) || !has(self.signingKeySecret) || self.keySecret.name != self.signingKeySecret.name || self.keySecret.key != self.signingKeySecret.key"
                        - message: "auth: mode cannot change, because nodes, operator and applications would disagree about tokens during the change; create a new group"
                          rule: "!has(self.mode) || !has(oldSelf.mode) || self.mode == oldSelf.mode"
                      bootstrap:
                        default: {}
                        description: Whether the group starts empty or is recovered from the object store.
                        properties:
                          dropLost:
                            description: |-
                              With `policy: Recover`: the databases to drop if their pages are missing from the object store. Any
                              other database with missing pages stops the recovery.
                            items:
                              maxLength: 253
                              minLength: 1
                              type: string
                            maxItems: 100
                            type: array
                            x-kubernetes-list-type: atomic
                          force:
                            description: |-
                              With `policy: Recover`: recover even if the log archive may lack writes that a database's durability
                              covers. This also skips the check that the old members are gone.
                            type: boolean
                          policy:
                            default: New
                            description: |-
                              What to do if the object store already holds a group with this name. New leaves it untouched and
                              reports it. Recover restores it. RecoverOrCreate restores it only if it has stopped, and starts an empty
                              group if there is none.
                            enum:
                            - New
                            - Recover
                            - RecoverOrCreate
                            type: string
                        type: object
                        x-kubernetes-validations:
                        - message: "bootstrap: dropLost needs policy Recover"
                          rule: "!has(self.dropLost) || self.dropLost.size() == 0 || self.policy == 'Recover'"
                        - message: "bootstrap: force needs policy Recover"
                          rule: "!has(self.force) || !self.force || self.policy != 'RecoverOrCreate'"
                      buckets:
                        description: Settings for the CRDT buckets in the group's databases.
                        properties:
                          peerUrls:
                            description: The URL prefixes under which a bucket may name peers. Without any, buckets cannot have peers.
                            items:
                              maxLength: 512
                              type: string
                              x-kubernetes-validations:
                              - message: "peerUrls: each must be an http:// or https:// URL without a user or a query"
                                rule: "self.matches('^https?://([-_.a-zA-Z0-9]+|\\\\[[0-9a-fA-F:]+\\\\])(:[0-9]{1,5})?(/[^ ?#]*)?$')"
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      cache:
                        description: Each node's cache of the object store.
                        properties:
                          diskBytes:
                            description: |-
                              The page cache on the member's disk, used while 3Gi of the disk stay free. Defaults to 4Gi; 0 disables
                              it. Twice the working set is a good size. It needs 2% of its size in memory.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                          pageBytes:
                            description: |-
                              The in-memory page cache for all databases. Defaults to an eighth of the pod's memory limit, or else
                              of its request or the machine's memory, and to at most 8Gi.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                          wakingBytes:
                            description: |-
                              The prefetch budget per five seconds. A cold database of up to half this size is read whole. Defaults
                              to 64Mi. Set it to 0 if the link to the object store has 100 Mbit/s or less.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                        type: object
                        x-kubernetes-validations:
                        - message: "cache.pageBytes: must be at least 1Mi (500m is half a byte; write 500M or 500Mi)"
                          rule: "!has(self.pageBytes) || !isQuantity(string(self.pageBytes)) || quantity(string(self.pageBytes)).compareTo(quantity('1Mi')) >= 0"
                        - message: "cache.wakingBytes: must be at most 2Gi"
                          rule: "!has(self.wakingBytes) || !isQuantity(string(self.wakingBytes)) || quantity(string(self.wakingBytes)).compareTo(quantity('2Gi')) <= 0"
                      config:
                        description: |-
                          Further keys of the servers' configuration file. The group's image checks them before any pod restarts.
                          Keys that the operator sets are refused.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      deleteProtection:
                        description: Whether the deletion of this object, and that of its namespace, is refused.
                        type: boolean
                      deletionPolicy:
                        default: Retain
                        description: |-
                          What happens to the data when this object is deleted. Retain keeps the object store's data and the
                          volumes. Delete waits until no database is left and none can be undropped, and then deletes the
                          group's data in the object store, and its members' volumes.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      drain:
                        default: false
                        description: |-
                          Moves all databases to `failover.standbyGroups`, or else to the rest of its fleet, and keeps new
                          databases out.
                        type: boolean
                      durability:
                        description: Where a write must be before it is acknowledged.
                        enum:
                        - Quorum
                        - Archive
                        - Standby
                        type: string
                      encryption:
                        description: Encryption at rest. It cannot be removed again.
                        properties:
                          keySecret:
                            description: |-
                              The entry of a Secret with the root key: 32 random bytes in base64. During a rotation the new key is on
                              the first line, and the old one below it. Keep a copy, because no data can be read without it.
                            properties:
                              key:
                                description: The key in the object's data.
                                maxLength: 253
                                minLength: 1
                                type: string
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - key
                            - name
                            type: object
                        required:
                        - keySecret
                        type: object
                      env:
                        description: Environment variables of the nodes, as in a container.
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      envFrom:
                        description: Secrets and ConfigMaps with environment variables of the nodes, as in a container.
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      failover:
                        default: {}
                        description: Standby groups, and what happens when the whole group is lost.
                        properties:
                          automatic:
                            default: false
                            description: |-
                              Whether the first healthy standby group takes over by itself. Writes and strong reads then fail during
                              an object store outage. With a `witness`, the standby in another root takes over instead.
                            type: boolean
                          maxStaleness:
                            default: "10s"
                            description: "The longest period of acknowledged writes that a promotion may lose without `force`."
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                          promoteAfter:
                            default: "30s"
                            description: "How long the group must be silent before an automatic failover: at least 1s."
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                          remoteStandby:
                            description: |-
                              A group in another object-store root that keeps a copy of every database. It is in this namespace, or
                              at `url`. Removing this field deletes the copies.
                            properties:
                              caBundleSecret:
                                description: "A Secret with `ca.crt`: CA certificates to trust for `url` in addition to the system's."
                                properties:
                                  name:
                                    description: The name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              name:
                                description: The name of the group.
                                maxLength: 253
                                minLength: 1
                                type: string
                              tokenSecret:
                                description: The entry of a Secret with an admin token of that group, which may write.
                                properties:
                                  key:
                                    description: The key in the object's data.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  name:
                                    description: Name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - key
                                - name
                                type: object
                              url:
                                description: "The client URL of a group in another cluster. That group reaches this one at `publicUrl`."
                                maxLength: 512
                                type: string
                            required:
                            - name
                            type: object
                            x-kubernetes-validations:
                            - message: "remoteStandby: url and tokenSecret need each other, and caBundleSecret needs both"
                              rule: "has(self.url) == has(self.tokenSecret) && (has(self.url) || !has(self.caBundleSecret))"
                            - message: "remoteStandby.url: must be an http:// or https:// URL without a user or a query"
                              rule: "!has(self.url) || self.url.matches('^https?://[^ ?#@]+$')"
                          standbyGroups:
                            description: |-
                              The groups that keep a standby of every database, and that a drain moves databases to, in order of
                              preference. They must have the same `objectStore.url`.
                            items:
                              description: A reference to a ReplicationGroup.
                              properties:
                                name:
                                  description: The name of the group.
                                  maxLength: 30
                                  minLength: 1
                                  type: string
                                namespace:
                                  description: The namespace of the group. Defaults to this object's namespace.
                                  maxLength: 63
                                  type: string
                              required:
                              - name
                              type: object
                            maxItems: 4
                            type: array
                            x-kubernetes-list-type: atomic
                          witness:
                            description: |-
                              A third object store, which decides an automatic failover between roots. Give the source and its
                              standby the same one. A change restarts the pods one by one.
                            properties:
                              caBundleSecret:
                                description: "A Secret with `ca.crt`: CA certificates to trust in addition to the system's."
                                properties:
                                  name:
                                    description: The name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              credentialsSecret:
                                description: |-
                                  A Secret whose keys are the store's credential variables, such as AWS_ACCESS_KEY_ID. Changes need no
                                  restart.
                                properties:
                                  name:
                                    description: The name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              endpoint:
                                description: "The URL of a custom endpoint, without the bucket. With http:// the traffic is not encrypted."
                                maxLength: 1024
                                type: string
                                x-kubernetes-validations:
                                - message: "write https://host or http://host:port"
                                  rule: "self.matches('^https?://([^/ ?#@:]+|.[0-9a-fA-F:.]+])(:([1-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?(/[^ ?#]*)?$')"
                              pathStyle:
                                default: false
                                description: Whether to use path-style addressing, as MinIO requires, instead of a bucket subdomain.
                                type: boolean
                              region:
                                description: Region of the bucket.
                                maxLength: 63
                                type: string
                              sse:
                                description: A kind of server-side encryption.
                                enum:
                                - S3
                                - KMS
                                type: string
                              sseKmsKeyId:
                                description: "The key for `sse: KMS`. The default is the account's key for S3."
                                maxLength: 2048
                                minLength: 1
                                type: string
                              url:
                                description: |-
                                  The bucket and prefix: s3://, gs:// or az://. Outside Kubernetes, file:// names a directory that all
                                  nodes share.
                                maxLength: 1024
                                type: string
                                x-kubernetes-validations:
                                - message: "write s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///folder; the server's address goes into endpoint"
                                  rule: "self.matches('^((s3|gs|az)://[^/]+(/.*)?|file:///.+)$')"
                                - message: no part of the prefix may be empty, . or ..
                                  rule: "!self.matches('^[a-z0-9]+://[^/]+.*(//|/[.][.]?(/|$))')"
                                - message: "must not contain a password, ? or #; put credentials into credentialsSecret"
                                  rule: "!self.matches('[?#]|^[a-z0-9]+://[^/]*[@ ]')"
                              workloadIdentity:
                                description: |-
                                  Authenticates with a ServiceAccount's cloud identity instead of a Secret. On Azure the pods also need
                                  the label `azure.workload.identity/use: "true"`.
                                properties:
                                  serviceAccountName:
                                    description: The name of a ServiceAccount that you have created in the group's namespace.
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
                            - message: "objectStore.sse: needs an s3:// URL"
                              rule: "!has(self.sse) || self.url.startsWith('s3:')"
                            - message: "objectStore.sseKmsKeyId: needs sse: KMS"
                              rule: "!has(self.sseKmsKeyId) || (has(self.sse) && self.sse == 'KMS')"
                            - message: "objectStore.url: cannot change; create a group at the new URL and move the databases"
                              rule: "self.url == oldSelf.url"
                            - message: "objectStore: set exactly one of credentialsSecret and workloadIdentity (neither for file://)"
                              rule: "[has(self.credentialsSecret), has(self.workloadIdentity), self.url.startsWith('file:')].filter(x, x).size() == 1"
                            - message: "objectStore.endpoint: is required with workloadIdentity on Azure, to name the account; write https://<account>.blob.core.windows.net"
                              rule: "!self.url.startsWith('az:') || !has(self.workloadIdentity) || has(self.endpoint)"
                        type: object
                      fleet:
                        description: The fleet that the group joins. Its groups serve each other's databases behind one Service.
                        properties:
                          capacity:
                            description: The size of the group's databases at which the placer and the forecast take it for full.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                          drainTo:
                            description: Where a drain moves the databases of a group that has standby groups.
                            enum:
                            - Standbys
                            - Fleet
                            type: string
                          name:
                            description: "The name of the fleet. Its groups are in one namespace, and share the Service `<name>-fleet`."
                            maxLength: 30
                            type: string
                            x-kubernetes-validations:
                            - message: a fleet's name must contain only a to z, 0 to 9 and '-', begin with a letter and end with a letter or digit
                              rule: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
                          rebalance:
                            default: Plan
                            description: What happens to the moves that would even out the groups.
                            enum:
                            - "Off"
                            - Plan
                            - Auto
                            type: string
                          recordMoves:
                            description: |-
                              With `rebalance: Auto`: whether each move becomes a PlacementMove. If false, the group's leader starts
                              the moves itself, which is faster. Defaults to true.
                            type: boolean
                        required:
                        - name
                        type: object
                      hibernated:
                        default: false
                        description: Stops all pods. The volumes and the data in the object store are kept.
                        type: boolean
                      home:
                        description: The home location, where writes are handled.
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
                        description: The image of the nodes. Defaults to the operator's node image, which is chosen once and then kept.
                        maxLength: 512
                        type: string
                      imagePullPolicy:
                        default: IfNotPresent
                        description: The pull policy for the image.
                        enum:
                        - IfNotPresent
                        - Always
                        - Never
                        type: string
                      imagePullSecrets:
                        description: Secrets with credentials for the image registry.
                        items:
                          description: A reference to an object in the same namespace.
                          properties:
                            name:
                              description: The name of the object.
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
                      inheritedMetadata:
                        description: |-
                          Labels and annotations for all objects of the group, including its pods. A change restarts the pods one
                          by one.
                        properties:
                          annotations:
                            additionalProperties:
                              maxLength: 4096
                              type: string
                            description: Annotations.
                            maxProperties: 64
                            type: object
                            x-kubernetes-validations:
                            - message: the prefix orion-db.dev/ is reserved for the operator
                              rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                          labels:
                            additionalProperties:
                              maxLength: 63
                              type: string
                            description: Labels. The operator's own take precedence.
                            maxProperties: 64
                            type: object
                            x-kubernetes-validations:
                            - message: the prefix orion-db.dev/ is reserved for the operator
                              rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                        type: object
                      initContainers:
                        description: Containers that run to their end before a node starts.
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      insights:
                        description: Query insights, which are statistics about the statements of each database.
                        properties:
                          sampleRate:
                            description: The fraction of statements that are recorded, from 0 (off) to 1.
                            format: double
                            maximum: 1.0
                            minimum: 0.0
                            type: number
                        required:
                        - sampleRate
                        type: object
                      limits:
                        default: {}
                        description: Limits of the group.
                        properties:
                          backgroundIoBytesPerSecond:
                            description: |-
                              The rate at which a node writes snapshots and preallocates its log. Defaults to 128Mi; 0 means no
                              limit.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                          concurrentMoves:
                            default: 4
                            description: How many databases leave the group at a time, also during a drain.
                            format: int32
                            maximum: 64
                            minimum: 1
                            type: integer
                          cpuPercent:
                            description: |-
                              The percentage of a node's cores that one database may use while other databases are active. Defaults
                              to 10; 0 turns the quota off.
                            format: int32
                            maximum: 100
                            minimum: 0
                            type: integer
                          databaseSize:
                            description: The default size limit of a database.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                          databases:
                            default: 100000
                            description: The maximum number of databases.
                            format: int32
                            maximum: 100000
                            minimum: 1
                            type: integer
                          stuckThreads:
                            description: A node is restarted when stuck statements hold more threads than this. Defaults to 8; 0 means never.
                            format: int32
                            maximum: 500
                            minimum: 0
                            type: integer
                        type: object
                        x-kubernetes-validations:
                        - message: "limits.databaseSize: must be at least 64Ki (500m is half a byte; write 500M or 500Mi)"
                          rule: "!has(self.databaseSize) || !isQuantity(string(self.databaseSize)) || quantity(string(self.databaseSize)).compareTo(quantity('64Ki')) >= 0"
                        - message: "limits.backgroundIoBytesPerSecond: must be at least 1Mi, or 0 for no limit"
                          rule: "!has(self.backgroundIoBytesPerSecond) || !isQuantity(string(self.backgroundIoBytesPerSecond)) || quantity(string(self.backgroundIoBytesPerSecond)).compareTo(quantity('0')) == 0 || quantity(string(self.backgroundIoBytesPerSecond)).compareTo(quantity('1Mi')) >= 0"
                      log:
                        default: {}
                        description: Archiving of the log to the object store.
                        properties:
                          archiveInterval:
                            default: "1s"
                            description: How often the log is archived. This bounds the data loss if all disks fail.
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                          archiveRetention:
                            default: "168h"
                            description: How far back a point-in-time restore is possible.
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                        type: object
                      mcp:
                        description: The Model Context Protocol endpoint of each database.
                        properties:
                          allowWrites:
                            description: Whether the endpoint offers a tool that writes. It needs a token that may write.
                            type: boolean
                        required:
                        - allowWrites
                        type: object
                      memberSets:
                        description: The members of the group, in sets with identical settings.
                        items:
                          description: A set of identically configured members.
                          properties:
                            antiAffinity:
                              default: Preferred
                              description: Whether two members may run on the same Node.
                              enum:
                              - Preferred
                              - Required
                              type: string
                            location:
                              description: Where the members are scheduled.
                              properties:
                                cloud:
                                  description: "The required value of the Node label `orion-db.dev/cloud`."
                                  maxLength: 63
                                  type: string
                                region:
                                  description: "The required value of the Node label `topology.kubernetes.io/region`."
                                  maxLength: 63
                                  type: string
                                zones:
                                  description: "The allowed values of the Node label `topology.kubernetes.io/zone`."
                                  items:
                                    maxLength: 63
                                    type: string
                                  maxItems: 8
                                  type: array
                                  x-kubernetes-list-type: set
                              type: object
                            name:
                              description: The name of the set, which is part of its pods' names.
                              maxLength: 12
                              type: string
                              x-kubernetes-validations:
                              - message: must begin with a letter and contain only a to z and 0 to 9 (no dash), because Pod names are derived from it
                                rule: "self.matches('^[a-z][a-z0-9]*$')"
                            pod:
                              default: {}
                              description: Additional settings for the members' pods.
                              properties:
                                affinity:
                                  description: The pod's affinity. The group's own rules are added to it.
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                annotations:
                                  additionalProperties:
                                    maxLength: 4096
                                    type: string
                                  description: Additional pod annotations.
                                  maxProperties: 64
                                  type: object
                                labels:
                                  additionalProperties:
                                    maxLength: 63
                                    type: string
                                  description: Additional pod labels.
                                  maxProperties: 64
                                  type: object
                                nodeSelector:
                                  additionalProperties:
                                    maxLength: 63
                                    type: string
                                  description: Labels that the Node must have.
                                  maxProperties: 64
                                  type: object
                                priorityClassName:
                                  description: The pod's PriorityClass.
                                  maxLength: 253
                                  type: string
                                runtimeClassName:
                                  description: The pod's RuntimeClass.
                                  maxLength: 253
                                  type: string
                                schedulerName:
                                  description: The pod's scheduler.
                                  maxLength: 253
                                  type: string
                                securityContext:
                                  description: |-
                                    Replaces the default security context of the pod, which runs it with user, group and fsGroup 65532. On
                                    OpenShift, which assigns these itself, write `{runAsNonRoot: true, seccompProfile: {type:
                                    RuntimeDefault}}`.
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                terminationGracePeriodSeconds:
                                  default: 60
                                  description: |-
                                    How long a node may take to transfer leadership and stop. This includes 5 s in which it keeps serving
                                    until the Services are updated.
                                  format: int32
                                  maximum: 3600
                                  minimum: 10
                                  type: integer
                                tolerations:
                                  description: The pod's tolerations.
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  maxItems: 32
                                  type: array
                                  x-kubernetes-list-type: atomic
                                topologySpreadConstraints:
                                  description: The pod's topology spread constraints. They replace the group's own.
                                  items:
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  maxItems: 32
                                  type: array
                                  x-kubernetes-list-type: atomic
                              type: object
                            replicas:
                              description: The number of members.
                              format: int32
                              maximum: 15
                              minimum: 0
                              type: integer
                            resources:
                              description: The CPU and memory of each member.
                              properties:
                                limits:
                                  additionalProperties:
                                    maxLength: 32
                                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                                    x-kubernetes-int-or-string: true
                                  description: The resource limits of the container.
                                  maxProperties: 64
                                  type: object
                                requests:
                                  additionalProperties:
                                    maxLength: 32
                                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                                    x-kubernetes-int-or-string: true
                                  description: The resource requests of the container.
                                  maxProperties: 64
                                  type: object
                              type: object
                            role:
                              default: Voter
                              description: The Raft role of the members.
                              enum:
                              - Voter
                              - Learner
                              - ReadReplica
                              type: string
                            storage:
                              description: The persistent volume of each member.
                              properties:
                                maxSize:
                                  description: |-
                                    Lets the operator expand a volume that is 80 % full by half, up to this size. The StorageClass must
                                    allow that.
                                  maxLength: 32
                                  pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                                  x-kubernetes-int-or-string: true
                                  x-kubernetes-validations:
                                  - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                                    rule: isQuantity(string(self))
                                onScaleDown:
                                  default: Retain
                                  description: Whether the volume of a removed member is retained or deleted.
                                  enum:
                                  - Retain
                                  - Delete
                                  type: string
                                size:
                                  description: The size of the volume. It can be increased later.
                                  maxLength: 32
                                  pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                                  x-kubernetes-int-or-string: true
                                  x-kubernetes-validations:
                                  - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                                    rule: isQuantity(string(self))
                                storageClassName:
                                  description: The StorageClass. Defaults to the cluster's default class.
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
                        description: The topology that the member sets must follow. All modes except Manual require regions.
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
                        description: Whether to create a NetworkPolicy that restricts the peer port to the group's nodes.
                        type: boolean
                      objectStore:
                        description: The object store that durably holds all data.
                        properties:
                          caBundleSecret:
                            description: "A Secret with `ca.crt`: CA certificates to trust in addition to the system's."
                            properties:
                              name:
                                description: The name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          credentialsSecret:
                            description: |-
                              A Secret whose keys are the store's credential variables, such as AWS_ACCESS_KEY_ID. Changes need no
                              restart.
                            properties:
                              name:
                                description: The name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          endpoint:
                            description: "The URL of a custom endpoint, without the bucket. With http:// the traffic is not encrypted."
                            maxLength: 1024
                            type: string
                            x-kubernetes-validations:
                            - message: "write https://host or http://host:port"
                              rule: "self.matches('^https?://([^/ ?#@:]+|.[0-9a-fA-F:.]+])(:([1-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?(/[^ ?#]*)?$')"
                          pathStyle:
                            default: false
                            description: Whether to use path-style addressing, as MinIO requires, instead of a bucket subdomain.
                            type: boolean
                          region:
                            description: Region of the bucket.
                            maxLength: 63
                            type: string
                          sse:
                            description: A kind of server-side encryption.
                            enum:
                            - S3
                            - KMS
                            type: string
                          sseKmsKeyId:
                            description: "The key for `sse: KMS`. The default is the account's key for S3."
                            maxLength: 2048
                            minLength: 1
                            type: string
                          url:
                            description: |-
                              The bucket and prefix: s3://, gs:// or az://. Outside Kubernetes, file:// names a directory that all
                              nodes share.
                            maxLength: 1024
                            type: string
                            x-kubernetes-validations:
                            - message: "write s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///folder; the server's address goes into endpoint"
                              rule: "self.matches('^((s3|gs|az)://[^/]+(/.*)?|file:///.+)$')"
                            - message: no part of the prefix may be empty, . or ..
                              rule: "!self.matches('^[a-z0-9]+://[^/]+.*(//|/[.][.]?(/|$))')"
                            - message: "must not contain a password, ? or #; put credentials into credentialsSecret"
                              rule: "!self.matches('[?#]|^[a-z0-9]+://[^/]*[@ ]')"
                          workloadIdentity:
                            description: |-
                              Authenticates with a ServiceAccount's cloud identity instead of a Secret. On Azure the pods also need
                              the label `azure.workload.identity/use: "true"`.
                            properties:
                              serviceAccountName:
                                description: The name of a ServiceAccount that you have created in the group's namespace.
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
                        - message: "objectStore.sse: needs an s3:// URL"
                          rule: "!has(self.sse) || self.url.startsWith('s3:')"
                        - message: "objectStore.sseKmsKeyId: needs sse: KMS"
                          rule: "!has(self.sseKmsKeyId) || (has(self.sse) && self.sse == 'KMS')"
                        - message: "objectStore.url: cannot change; create a group at the new URL and move the databases"
                          rule: "self.url == oldSelf.url"
                        - message: "objectStore: set exactly one of credentialsSecret and workloadIdentity (neither for file://)"
                          rule: "[has(self.credentialsSecret), has(self.workloadIdentity), self.url.startsWith('file:')].filter(x, x).size() == 1"
                        - message: "objectStore.endpoint: is required with workloadIdentity on Azure, to name the account; write https://<account>.blob.core.windows.net"
                          rule: "!self.url.startsWith('az:') || !has(self.workloadIdentity) || has(self.endpoint)"
                      outbound:
                        description: Settings for the requests to identity providers and to the receivers of webhooks.
                        properties:
                          caBundleSecret:
                            description: "A Secret with `ca.crt`: CA certificates to trust in addition to the system's."
                            properties:
                              name:
                                description: The name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                        required:
                        - caBundleSecret
                        type: object
                      overlay:
                        default: {}
                        description: Limits for committed pages that are not yet in the object store.
                        properties:
                          databaseBytes:
                            default: "64Mi"
                            description: The limit per database. When it is reached, the database's writes wait.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                          nodeBytes:
                            default: "512Mi"
                            description: The limit per node.
                            maxLength: 32
                            pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                              rule: isQuantity(string(self))
                        type: object
                        x-kubernetes-validations:
                        - message: "overlay.databaseBytes: must be at least 8Mi, the size at which pages are written to the object store"
                          rule: "!has(self.databaseBytes) || !isQuantity(string(self.databaseBytes)) || quantity(string(self.databaseBytes)).compareTo(quantity('8Mi')) >= 0"
                        - message: "overlay.nodeBytes: must be at least overlay.databaseBytes; the default is 512Mi"
                          rule: "!has(self.databaseBytes) || !has(self.nodeBytes) || !isQuantity(string(self.databaseBytes)) || !isQuantity(string(self.nodeBytes)) || quantity(string(self.nodeBytes)).compareTo(quantity(string(self.databaseBytes))) >= 0"
                      peers:
                        description: Settings for connections between the members.
                        properties:
                          timeout:
                            description: |-
                              A connection is closed if a probe takes longer than this. Defaults to 500ms. Use 3s if members are 100
                              ms or more apart.
                            maxLength: 32
                            type: string
                            x-kubernetes-validations:
                            - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                              rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                        type: object
                        x-kubernetes-validations:
                        - message: "peers.timeout: must be from 100ms to 5s"
                          rule: "!has(self.timeout) || (duration(self.timeout) >= duration('100ms') && duration(self.timeout) <= duration('5s'))"
                      podDisruptionBudget:
                        default: true
                        description: Whether to create a PodDisruptionBudget that protects the quorum.
                        type: boolean
                      protocols:
                        description: The client protocols that the nodes serve besides HTTP.
                        properties:
                          aql:
                            description: |-
                              Whether to serve AQL on port 8529, and add `ARANGO_URL`, `ARANGO_DATABASE` and `ARANGO_PASSWORD` to the
                              Secrets of Databases.
                            type: boolean
                          bolt:
                            description: |-
                              Whether to serve Cypher over Bolt on port 7687, and add `NEO4J_URI`, `NEO4J_USERNAME` and
                              `NEO4J_PASSWORD` to the Secrets of Databases.
                            type: boolean
                          cql:
                            description: |-
                              Whether to serve CQL on port 9042, and add `CASSANDRA_CONTACT_POINTS`, `CASSANDRA_KEYSPACE` and
                              `CASSANDRA_PASSWORD` to the Secrets of Databases.
                            type: boolean
                          grpc:
                            description: "Whether to serve gRPC on port 50051, and add `ORION_GRPC_TARGET` to the Secrets of Databases."
                            type: boolean
                          mysql:
                            description: "Whether to serve the MySQL protocol on port 3306, and add `MYSQL_URL` to the Secrets of Databases."
                            type: boolean
                          postgres:
                            default: false
                            description: |-
                              Whether to serve the PostgreSQL protocol on port 5432, and add `DATABASE_URL` to the Secrets of
                              Databases.
                            type: boolean
                          postgresDialect:
                            description: A dialect of SQL.
                            enum:
                            - sqlite
                            - postgres
                            type: string
                          redis:
                            default: false
                            description: "Whether to serve the Redis protocol on port 6379, and add `REDIS_URL` to the Secrets of Databases."
                            type: boolean
                        type: object
                      publicUrl:
                        description: |-
                          The URL at which clients outside the cluster reach the group. The Platform API gives tenants its host.
                          Defaults to the fleet's Service, or else to the group's.
                        maxLength: 512
                        type: string
                        x-kubernetes-validations:
                        - message: "publicUrl: must be an http:// or https:// URL without a user or a query"
                          rule: "self.matches('^https?://([-_.a-zA-Z0-9]+|\\\\[[0-9a-fA-F:]+\\\\])(:[0-9]{1,5})?(/[^ ?#]*)?$')"
                      purgeDropped:
                        description: |-
                          Whether `deletionPolicy: Delete` purges the dropped databases at once, regardless of their
                          `tombstoneRetention`.
                        type: boolean
                      replaceUnreachableAfter:
                        description: |-
                          A member is replaced when its Node has been unreachable for this long, and the group has a quorum
                          without it. By default it is never replaced, and in a Fleet after 30m.
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                          rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                      schedulable:
                        default: true
                        description: Whether Databases may be created here, and whether databases may move here.
                        type: boolean
                      serviceMonitor:
                        default: false
                        description: Whether to create a ServiceMonitor for the Prometheus operator.
                        type: boolean
                      services:
                        default: {}
                        description: Settings for the group's Services.
                        properties:
                          annotations:
                            additionalProperties:
                              maxLength: 4096
                              type: string
                            description: |-
                              The annotations of that Service. With the type ClusterIP they are also the default for `-rw` and
                              `-ro`.
                            maxProperties: 64
                            type: object
                          ipFamilies:
                            description: "The `ipFamilies` of all Services. In a cluster whose first family is IPv6, name it here."
                            items:
                              description: A version of IP.
                              enum:
                              - IPv4
                              - IPv6
                              type: string
                            maxItems: 2
                            type: array
                            x-kubernetes-list-type: atomic
                          ipFamilyPolicy:
                            description: How many IP families a Service has.
                            enum:
                            - SingleStack
                            - PreferDualStack
                            - RequireDualStack
                            type: string
                          readOnly:
                            description: "The Service `<group>-ro`, which reaches the followers. By default its type is ClusterIP."
                            properties:
                              annotations:
                                additionalProperties:
                                  maxLength: 4096
                                  type: string
                                description: The annotations of the Service.
                                maxProperties: 64
                                type: object
                              type:
                                default: ClusterIP
                                description: The type of the Service.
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
                                description: The annotations of the Service.
                                maxProperties: 64
                                type: object
                              type:
                                default: ClusterIP
                                description: The type of the Service.
                                enum:
                                - ClusterIP
                                - LoadBalancer
                                type: string
                            type: object
                          templates:
                            description: Further settings for each Service. They take precedence over the fields above.
                            properties:
                              fleet:
                                description: "For the Service `<fleet>-fleet`. The oldest group that has this template decides."
                                properties:
                                  metadata:
                                    description: Labels and annotations.
                                    properties:
                                      annotations:
                                        additionalProperties:
                                          maxLength: 4096
                                          type: string
                                        description: Annotations.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                      labels:
                                        additionalProperties:
                                          maxLength: 63
                                          type: string
                                        description: Labels. The operator's own take precedence.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                    type: object
                                  spec:
                                    description: |-
                                      Fields of the Service's spec, except for its selector. A port with the name of one of Orion's adds
                                      fields to that port, such as `nodePort`. Other ports are added.
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                              group:
                                description: "For the Service `<group>`."
                                properties:
                                  metadata:
                                    description: Labels and annotations.
                                    properties:
                                      annotations:
                                        additionalProperties:
                                          maxLength: 4096
                                          type: string
                                        description: Annotations.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                      labels:
                                        additionalProperties:
                                          maxLength: 63
                                          type: string
                                        description: Labels. The operator's own take precedence.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                    type: object
                                  spec:
                                    description: |-
                                      Fields of the Service's spec, except for its selector. A port with the name of one of Orion's adds
                                      fields to that port, such as `nodePort`. Other ports are added.
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                              peers:
                                description: "For the headless Service `<group>-peers`."
                                properties:
                                  metadata:
                                    description: Labels and annotations.
                                    properties:
                                      annotations:
                                        additionalProperties:
                                          maxLength: 4096
                                          type: string
                                        description: Annotations.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                      labels:
                                        additionalProperties:
                                          maxLength: 63
                                          type: string
                                        description: Labels. The operator's own take precedence.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                    type: object
                                  spec:
                                    description: |-
                                      Fields of the Service's spec, except for its selector. A port with the name of one of Orion's adds
                                      fields to that port, such as `nodePort`. Other ports are added.
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                              readOnly:
                                description: "For the Service `<group>-ro`."
                                properties:
                                  metadata:
                                    description: Labels and annotations.
                                    properties:
                                      annotations:
                                        additionalProperties:
                                          maxLength: 4096
                                          type: string
                                        description: Annotations.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                      labels:
                                        additionalProperties:
                                          maxLength: 63
                                          type: string
                                        description: Labels. The operator's own take precedence.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                    type: object
                                  spec:
                                    description: |-
                                      Fields of the Service's spec, except for its selector. A port with the name of one of Orion's adds
                                      fields to that port, such as `nodePort`. Other ports are added.
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                              readWrite:
                                description: "For the Service `<group>-rw`."
                                properties:
                                  metadata:
                                    description: Labels and annotations.
                                    properties:
                                      annotations:
                                        additionalProperties:
                                          maxLength: 4096
                                          type: string
                                        description: Annotations.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                      labels:
                                        additionalProperties:
                                          maxLength: 63
                                          type: string
                                        description: Labels. The operator's own take precedence.
                                        maxProperties: 64
                                        type: object
                                        x-kubernetes-validations:
                                        - message: the prefix orion-db.dev/ is reserved for the operator
                                          rule: "self.all(key, !key.startsWith('orion-db.dev/'))"
                                    type: object
                                  spec:
                                    description: |-
                                      Fields of the Service's spec, except for its selector. A port with the name of one of Orion's adds
                                      fields to that port, such as `nodePort`. Other ports are added.
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                            type: object
                          type:
                            default: ClusterIP
                            description: The type of the Service that has the group's name and reaches every node.
                            enum:
                            - ClusterIP
                            - LoadBalancer
                            type: string
                        type: object
                      sidecars:
                        description: Containers that start before a node, run beside it and stop after it.
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      templates:
                        description: Rules by which missing databases are created from templates. The groups of a fleet need the same.
                        items:
                          description: |-
                            The first request for a missing name that starts with `prefix` creates the database, if its token is for
                            that name.
                          properties:
                            prefix:
                              description: What the names start with.
                              maxLength: 128
                              type: string
                              x-kubernetes-validations:
                              - message: must contain only a to z, 0 to 9, '-', '_' and '.', and must begin with a letter or digit
                                rule: "self.matches('^[a-z0-9][-_.a-z0-9]*$')"
                            template:
                              description: The name of the database that a new one starts as a branch of.
                              maxLength: 128
                              type: string
                              x-kubernetes-validations:
                              - message: must contain only a to z, 0 to 9, '-', '_' and '.', and must begin with a letter or digit
                                rule: "self.matches('^[a-z0-9][-_.a-z0-9]*$')"
                          required:
                          - prefix
                          - template
                          type: object
                        maxItems: 16
                        type: array
                        x-kubernetes-list-map-keys:
                        - prefix
                        x-kubernetes-list-type: map
                      timings:
                        description: A preset of the heartbeat, the lease and the election timeout.
                        enum:
                        - Region
                        - Continent
                        - World
                        type: string
                      tls:
                        default:
                          issuer: Operator
                        description: TLS between the nodes and for clients.
                        properties:
                          clientCertificate:
                            description: A separate certificate for clients that connect by a name outside the cluster.
                            properties:
                              dnsNames:
                                description: "With `issuerRef`: the names that the certificate covers."
                                items:
                                  maxLength: 253
                                  minLength: 1
                                  type: string
                                maxItems: 32
                                minItems: 1
                                type: array
                                x-kubernetes-list-type: atomic
                              issuerRef:
                                description: "Any cert-manager issuer. It writes the Secret `<group>-clients`."
                                properties:
                                  group:
                                    description: The API group of the issuer. Defaults to cert-manager.io.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                  kind:
                                    description: The kind of the issuer. Defaults to Issuer.
                                    maxLength: 63
                                    minLength: 1
                                    type: string
                                  name:
                                    description: The name of the issuer.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                              secret:
                                description: "A Secret with `tls.crt` and `tls.key`."
                                properties:
                                  name:
                                    description: The name of the object.
                                    maxLength: 253
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                            type: object
                            x-kubernetes-validations:
                            - message: "clientCertificate: set either secret, or issuerRef and dnsNames"
                              rule: "has(self.secret) != has(self.issuerRef) && has(self.issuerRef) == has(self.dnsNames)"
                          clients:
                            default: Disabled
                            description: |-
                              Whether client connections use TLS. Nodes present the peer certificate, which then covers the names of
                              the group's Services. With `issuer: Secret` your certificate must cover these names too. A change
                              between Disabled and Required goes by way of Optional.
                            enum:
                            - Required
                            - Optional
                            - Disabled
                            type: string
                          issuer:
                            default: Operator
                            description: "The issuer of the certificates: Operator, CertManager or Secret."
                            enum:
                            - Operator
                            - CertManager
                            - Secret
                            type: string
                          issuerRef:
                            description: |-
                              With `issuer: CertManager`: the cert-manager issuer. Use one with a private CA (`ca`, `vault`, ...),
                              because any holder of its certificate for the name `orion-peer` is trusted as a node.
                            properties:
                              kind:
                                default: Issuer
                                description: The kind of the issuer.
                                enum:
                                - Issuer
                                - ClusterIssuer
                                type: string
                              name:
                                description: The name of the issuer.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          peers:
                            default: Required
                            description: Whether connections between nodes use mutual TLS.
                            enum:
                            - Required
                            - Disabled
                            type: string
                          secret:
                            description: "With `issuer: Secret`: a Secret with `ca.crt`, `tls.crt` and `tls.key`."
                            properties:
                              name:
                                description: The name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                        type: object
                        x-kubernetes-validations:
                        - message: "tls: set issuerRef if and only if issuer is CertManager, and secret if and only if issuer is Secret"
                          rule: "(self.issuer == 'CertManager') == has(self.issuerRef) && (self.issuer == 'Secret') == has(self.secret)"
                        - message: "tls: peers, issuer and issuerRef cannot change, because nodes would not trust each other during the change; create a new group"
                          rule: "(!has(self.peers) || !has(oldSelf.peers) || self.peers == oldSelf.peers) && (!has(self.issuer) || !has(oldSelf.issuer) || self.issuer == oldSelf.issuer) && has(self.issuerRef) == has(oldSelf.issuerRef) && (!has(self.issuerRef) || self.issuerRef == oldSelf.issuerRef)"
                        - message: "tls: clients: Required needs peers: Required, because nodes present the peer certificate to clients too"
                          rule: "!has(self.clients) || self.clients == 'Disabled' || !has(self.peers) || self.peers == 'Required'"
                        - message: "tls: clientCertificate needs clients: Optional or Required"
                          rule: "!has(self.clientCertificate) || (has(self.clients) && self.clients != 'Disabled')"
                      tokens:
                        description: Tokens for admins and provisioners, each in its own Secret.
                        items:
                          description: A token that the operator keeps in a Secret, and renews like those of Databases.
                          properties:
                            access:
                              default: ReadOnly
                              description: The access that the token grants.
                              enum:
                              - ReadOnly
                              - ReadWrite
                              type: string
                            name:
                              description: The name of this entry, which the audit log shows as the token's subject.
                              maxLength: 32
                              minLength: 1
                              type: string
                            prefix:
                              description: The start of the names of the databases that a provisioner manages.
                              maxLength: 128
                              pattern: "^[a-z0-9][-_.a-z0-9]*$"
                              type: string
                            role:
                              description: "Admin for all databases and the admin API, or Provisioner for the databases under `prefix`."
                              enum:
                              - Admin
                              - Provisioner
                              type: string
                            secretName:
                              description: "The name of the Secret, which gets `ORION_URL` and `ORION_AUTH_TOKEN`."
                              maxLength: 253
                              minLength: 1
                              type: string
                          required:
                          - name
                          - role
                          - secretName
                          type: object
                          x-kubernetes-validations:
                          - message: set prefix if and only if role is Provisioner
                            rule: "(self.role == 'Provisioner') == has(self.prefix)"
                          - message: "secretName: must not end in -keys, -authority, -peers, -signer or -clients, like the group's own Secrets"
                            rule: "!self.secretName.matches('-(keys|authority|peers|signer|clients)$')"
                        maxItems: 16
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      traces:
                        description: The export of OpenTelemetry traces.
                        properties:
                          endpoint:
                            description: The URL of a collector that accepts OTLP over HTTP, usually on port 4318.
                            maxLength: 512
                            type: string
                            x-kubernetes-validations:
                            - message: "endpoint: must be an http:// or https:// URL without a user or a query"
                              rule: "self.matches('^https?://([-_.a-zA-Z0-9]+|\\\\[[0-9a-fA-F:]+\\\\])(:[0-9]{1,5})?(/[^ ?#]*)?$')"
                          headersSecret:
                            description: |-
                              A Secret's entry with headers for the collector, as `name=value,name=value`. A pod reads it when it
                              starts.
                            properties:
                              key:
                                description: The key in the object's data.
                                maxLength: 253
                                minLength: 1
                                type: string
                              name:
                                description: Name of the object.
                                maxLength: 253
                                minLength: 1
                                type: string
                            required:
                            - key
                            - name
                            type: object
                          sampleRate:
                            description: "The fraction of requests without a `traceparent` header that are traced. Defaults to 1."
                            format: double
                            maximum: 1.0
                            minimum: 0.0
                            type: number
                        required:
                        - endpoint
                        type: object
                      update:
                        default: {}
                        description: How updates are rolled out.
                        properties:
                          finalize:
                            default: Automatic
                            description: |-
                              Whether a new format level is written as soon as every member supports it. After that, a downgrade is
                              impossible.
                            enum:
                            - Automatic
                            - Manual
                            type: string
                          strategy:
                            default: Automatic
                            description: |-
                              Whether pods restart automatically after a change of the spec, or only when the annotation
                              `orion-db.dev/restart` changes.
                            enum:
                            - Automatic
                            - Manual
                            type: string
                        type: object
                      volumeMounts:
                        description: Where the nodes' container mounts those volumes.
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      volumes:
                        description: Further volumes of the pods.
                        items:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        maxItems: 32
                        type: array
                        x-kubernetes-list-type: atomic
                      webhooks:
                        description: Settings for the webhooks of the group's databases.
                        properties:
                          urls:
                            description: The URL prefixes under which a webhook may lie. Without any, no webhook is sent.
                            items:
                              maxLength: 512
                              type: string
                              x-kubernetes-validations:
                              - message: "urls: each must be an http:// or https:// URL without a user or a query"
                                rule: "self.matches('^https?://([-_.a-zA-Z0-9]+|\\\\[[0-9a-fA-F:]+\\\\])(:[0-9]{1,5})?(/[^ ?#]*)?$')"
                            maxItems: 32
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                    required:
                    - memberSets
                    - objectStore
                    type: object
                    x-kubernetes-validations:
                    - message: "tls: clients cannot be Optional in a fleet, because its groups must agree on TLS"
                      rule: "!has(self.fleet) || self.tls.clients != 'Optional'"
                    - message: "failover.remoteStandby.url: needs publicUrl, at which the standby reaches this group"
                      rule: "!has(self.failover.remoteStandby) || !has(self.failover.remoteStandby.url) || has(self.publicUrl)"
                    - message: "tokens: each token needs its own secretName"
                      rule: "!has(self.tokens) || self.tokens.all(t, self.tokens.exists_one(o, o.secretName == t.secretName))"
                    - message: "failover.witness: shares a bucket with objectStore, so both would be lost together; use a third place"
                      rule: "!has(self.failover.witness) || self.objectStore.url.startsWith('file:') || self.failover.witness.url.find('^[a-z0-9]+://[^/]*') != self.objectStore.url.find('^[a-z0-9]+://[^/]*') || (has(self.failover.witness.endpoint) ? self.failover.witness.endpoint.find('.*[^/]') : '') != (has(self.objectStore.endpoint) ? self.objectStore.endpoint.find('.*[^/]') : '')"
                    - message: "failover.witness.workloadIdentity: must name the ServiceAccount of objectStore, because a pod has only one"
                      rule: "!has(self.failover.witness) || !has(self.failover.witness.workloadIdentity) || !has(self.objectStore.workloadIdentity) || self.failover.witness.workloadIdentity.serviceAccountName == self.objectStore.workloadIdentity.serviceAccountName"
                    - message: "encryption: cannot be removed, because the group's data needs the key"
                      rule: "has(self.encryption) || !has(oldSelf.encryption)"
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
                required:
                - spec
                type: object
                x-kubernetes-validations:
                - message: "spec.fleet: the Fleet sets it; use the Fleet's own name and its field rebalance"
                  rule: "!has(self.spec.fleet)"
                - message: "spec.failover.standbyGroups: the Fleet chooses them; use its field standbys"
                  rule: "!has(self.spec.failover.standbyGroups)"
                - message: spec.failover.remoteStandby and the durability Standby need a second group for each group; write such groups yourself
                  rule: "!has(self.spec.failover.remoteStandby) && (!has(self.spec.durability) || self.spec.durability != 'Standby')"
                - message: spec.schedulable, spec.drain and spec.hibernated would close every group; set them in a single group
                  rule: "self.spec.schedulable && !self.spec.drain && !self.spec.hibernated"
                - message: "spec.bootstrap.policy: a new group has nothing to recover"
                  rule: "self.spec.bootstrap.policy != 'Recover'"
                - message: "spec.update.strategy: must be Automatic, because the Fleet decides when a group restarts"
                  rule: "self.spec.update.strategy == 'Automatic'"
                - message: the groups of a Fleet need a bucket in spec.objectStore.url, and Required or Disabled in spec.tls.clients
                  rule: "self.spec.tls.clients != 'Optional' && !self.spec.objectStore.url.startsWith('file:')"
                - message: spec.tls.clients, spec.tls.issuer and spec.bootstrap cannot change, because the running groups could not follow
                  rule: "self.spec.tls.clients == oldSelf.spec.tls.clients && self.spec.tls.issuer == oldSelf.spec.tls.issuer && self.spec.bootstrap == oldSelf.spec.bootstrap"
            required:
            - template
            type: object
            x-kubernetes-validations:
            - message: "groups.min: must be more than standbys, because a group's standbys are other groups"
              rule: self.groups.min > self.standbys
            - message: "target.databases: must not exceed template.spec.limits.databases, or no group would ever pass it"
              rule: "!has(self.target.databases) || self.target.databases <= self.template.spec.limits.databases"
            - message: "template.spec.failover.automatic: needs standbys of 1 or more"
              rule: "!self.template.spec.failover.automatic || self.standbys > 0"
          status:
            default:
              observedGeneration: -1
            description: The observed state of a Fleet.
            properties:
              conditions:
                description: The detailed state.
                items:
                  description: One aspect of an object's state.
                  properties:
                    lastTransitionTime:
                      description: "When `status` last changed."
                      format: date-time
                      type: string
                    message:
                      description: A human-readable explanation.
                      maxLength: 1024
                      type: string
                    observedGeneration:
                      description: "The `metadata.generation` that the condition is based on."
                      format: int64
                      type: integer
                    reason:
                      description: A machine-readable reason, in CamelCase.
                      maxLength: 64
                      minLength: 1
                      type: string
                    status:
                      description: "Whether the condition holds: True, False or Unknown."
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: The type of the condition, in CamelCase.
                      maxLength: 64
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              databases:
                description: The number of databases, including those of the groups that you have written yourself.
                format: int64
                minimum: 0
                type: integer
              groups:
                description: "The number of the Fleet's ready groups and of all its groups, such as `3/4`."
                maxLength: 16
                type: string
              haltedBy:
                description: |-
                  The group that was taken over after it had got the present template. The rollout stays halted until the
                  template changes.
                maxLength: 30
                type: string
              headroomPercent:
                description: |-
                  The unused share of the target that is closest to being passed. It is negative beyond that target, and
                  absent while a report is missing.
                format: int32
                type: integer
              message:
                description: A one-sentence explanation of the phase.
                maxLength: 256
                type: string
              nextGroup:
                description: The number from which the name of the next group is derived.
                format: int32
                minimum: 0
                type: integer
              observedGeneration:
                default: -1
                description: "The `metadata.generation` that this status is based on."
                format: int64
                type: integer
              phase:
                description: A one-word summary of a Fleet's state.
                enum:
                - Ready
                - Scaling
                - Updating
                - Planning
                - Degraded
                type: string
              plan:
                description: "With `mode: Plan`: what the Fleet would do next."
                items:
                  description: A decision that a Fleet has not carried out.
                  properties:
                    action:
                      description: What the Fleet would do, such as AddGroup.
                      maxLength: 32
                      type: string
                    group:
                      description: The group that it would do it to.
                      maxLength: 30
                      type: string
                    message:
                      description: The figures that call for it.
                      maxLength: 512
                      type: string
                  required:
                  - action
                  - group
                  - message
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              revision:
                description: "The hash of the present template. Each group has its own in the annotation `orion-db.dev/revision`."
                maxLength: 16
                type: string
              rolledOutAt:
                description: When the last group passed its soak time. Present only until the format level rises.
                format: date-time
                type: string
              stable:
                description: The last template that has reached all groups. New groups start from it.
                properties:
                  revision:
                    description: Its hash.
                    maxLength: 16
                    type: string
                  spec:
                    description: The spec of a group.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - revision
                - spec
                type: object
              surplusSince:
                description: Since when the Fleet has had a group to spare.
                format: date-time
                type: string
            type: object
        required:
        - spec
        title: Fleet
        type: object
        x-kubernetes-validations:
        - message: "name: must have at most 24 characters, begin with a letter and contain no dots, because the names of its groups are derived from it"
          rule: "self.metadata.name.size() <= 24 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
    served: true
    storage: true
    subresources:
      status: {}
