# Generated from crds/src by `make generate`; changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: databases.orion-db.dev
spec:
  group: orion-db.dev
  names:
    categories:
    - orion
    kind: Database
    plural: databases
    shortNames:
    - db
    singular: database
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.group.name
      name: Group
      type: string
    - jsonPath: .status.endpoint
      name: Endpoint
      type: string
    - jsonPath: .status.size
      name: Size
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
        description: One SQLite database in a ReplicationGroup, with a Secret and a Service of its own.
        properties:
          spec:
            description: The desired state of a database.
            properties:
              adopt:
                description: |-
                  Adopts an existing database. Either its id, or `Existing`, which adopts the database with this name if
                  no other object manages it, and creates one if none exists.
                maxLength: 36
                type: string
                x-kubernetes-validations:
                - message: "adopt: must be the id of a database (see orion db list), or Existing"
                  rule: "self == 'Existing' || self.matches('^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$')"
              allowedNamespaces:
                description: |-
                  The namespaces whose Databases may start as a branch of this one, or use it as their template. They
                  can read all of its data and its past. By default only its own namespace may.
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
              block:
                description: Blocks the database's clients until this field is removed.
                properties:
                  reason:
                    description: One line that clients get with the error.
                    maxLength: 512
                    type: string
                  scope:
                    description: Which requests fail.
                    enum:
                    - Writes
                    - All
                    type: string
                required:
                - scope
                type: object
              changeFeed:
                description: |-
                  Turns the change feed on or off. Turning it off deletes its events. Omit it to leave the feed as
                  it is.
                type: boolean
              connection:
                default: {}
                description: The names of the Secret and the Service that applications use.
                properties:
                  secretName:
                    description: The name of the Secret. Defaults to <name>-db.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: a Secret's name must contain only a to z, 0 to 9, '-' and '.', and begin and end with a letter or digit
                      rule: "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')"
                  service:
                    default: ExternalName
                    description: The type of the database's Service, or None for no Service.
                    enum:
                    - ExternalName
                    - None
                    type: string
                  serviceName:
                    description: The name of the Service. Defaults to <name>.
                    maxLength: 63
                    type: string
                    x-kubernetes-validations:
                    - message: a Service's name must contain only a to z, 0 to 9 and '-', begin with a letter and end with a letter or digit
                      rule: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
                type: object
              deleteProtection:
                description: |-
                  Whether a drop is refused, also that of `deletionPolicy: Delete` or `ttl`, and a `restoreInPlace`.
                  Omit it to leave the protection as it is.
                type: boolean
              deletionPolicy:
                default: Retain
                description: Whether the data is retained or dropped when this object is deleted.
                enum:
                - Retain
                - Delete
                type: string
              durability:
                description: Where a write must be before it is acknowledged.
                enum:
                - Quorum
                - Archive
                - Standby
                type: string
              failover:
                description: Overrides of the group's failover settings.
                properties:
                  automatic:
                    description: "Has no effect, because failover takes a whole group. Set `failover.automatic` of the group instead."
                    type: boolean
                  maxStaleness:
                    description: The longest period of acknowledged writes that a PlacementMove of type Promote may lose.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
              fleet:
                description: |-
                  In place of `groupRef`: the fleet that chooses a group for the database, and may move it later. The
                  Secret then names the fleet's Service, and stays the same through moves and failovers.
                properties:
                  name:
                    description: The name of the fleet.
                    maxLength: 30
                    minLength: 1
                    type: string
                  namespace:
                    description: The namespace of its groups. Defaults to this object's namespace.
                    maxLength: 63
                    type: string
                  region:
                    description: "Creates the database in a group with this `home.region`."
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              groupRef:
                description: |-
                  The group that hosts the database. A change moves the database to the new group. A group in another
                  object-store root copies it.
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
              inheritedMetadata:
                description: Labels and annotations for the database's Secrets and Services.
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
              labels:
                additionalProperties:
                  maxLength: 128
                  type: string
                description: "Labels of the database in its group, by which `orion db list` and `orion db migrate` filter."
                maxProperties: 32
                type: object
              limits:
                default: {}
                description: Limits that override the group's defaults.
                properties:
                  connections:
                    description: The maximum number of open streams.
                    format: int32
                    maximum: 10000
                    minimum: 1
                    type: integer
                  size:
                    description: The maximum size as SQLite sees it. Writes beyond it are rejected.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  statementTimeout:
                    description: The maximum total time for the statements of one request.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
                x-kubernetes-validations:
                - message: "limits.size: must be at least one byte (500m is half a byte; write 500M or 500Mi); omit it to use the group's limit"
                  rule: "!has(self.size) || !isQuantity(string(self.size)) || quantity(string(self.size)).compareTo(quantity('1')) >= 0"
                - message: "limits.statementTimeout: must be more than 0; omit it to use the node's default"
                  rule: "!has(self.statementTimeout) || self.statementTimeout.matches('[1-9]')"
              migrations:
                description: |-
                  Schema migrations. Each file is applied once, after `source` and `changeFeed`. Files that are added to
                  the ConfigMap later are applied too.
                properties:
                  configMap:
                    description: |-
                      A ConfigMap in this namespace, with one key for each SQL file. The key `billing--001_tax.sql` stands
                      for the file `001_tax.sql` of the feature `billing`.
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
                - configMap
                type: object
              name:
                description: The name of the database in its group. Defaults to this object's name.
                maxLength: 128
                type: string
                x-kubernetes-validations:
                - message: must contain only a to z, 0 to 9, '-', '_' and '.', and must begin and end with a letter or digit
                  rule: "self.matches('^[a-z0-9]([-_.a-z0-9]*[a-z0-9])?$')"
              placement:
                default: Sticky
                description: "Whether the database moves back to `groupRef` after a PlacementMove or a drain has moved it away."
                enum:
                - Sticky
                - Enforce
                type: string
              quotas:
                description: Monthly quotas on rows, and a limit on requests.
                properties:
                  requestsPerSecond:
                    description: Requests beyond this rate fail.
                    format: int64
                    minimum: 1
                    type: integer
                  rowsReadPerMonth:
                    description: After this many rows read in a month, all requests fail.
                    format: int64
                    minimum: 1
                    type: integer
                  rowsWrittenPerMonth:
                    description: After this many rows written in a month, writes fail.
                    format: int64
                    minimum: 1
                    type: integer
                type: object
              readPolicy:
                default: Strong
                description: |-
                  The consistency of reads that do not specify their own. Session without a session token behaves as
                  Local. BoundedStaleness returns data at most 10 s old.
                enum:
                - Strong
                - RevocationSafe
                - Session
                - BoundedStaleness
                - Local
                type: string
              restoreInPlace:
                description: "Restores the database to an earlier state, or resets it to its parent, once for each `id`."
                properties:
                  fromParent:
                    description: Resets a branch to its parent. Without a time or a version, it gets the parent's present state.
                    type: boolean
                  id:
                    description: |-
                      Identifies the request. A value that the object has never had triggers another restore. A request that the object has before it
                      has its database is not carried out.
                    maxLength: 36
                    minLength: 1
                    type: string
                  time:
                    description: The time to restore to. The database gets every write that was acknowledged before it.
                    format: date-time
                    type: string
                  version:
                    description: "The version to restore, such as `status.replacedVersion`."
                    format: int64
                    minimum: 0
                    type: integer
                required:
                - id
                type: object
                x-kubernetes-validations:
                - message: "restoreInPlace: set time, version or fromParent"
                  rule: "has(self.time) || has(self.version) || (has(self.fromParent) && self.fromParent)"
                - message: "restoreInPlace: set either time or version"
                  rule: "!has(self.time) || !has(self.version)"
              source:
                description: The initial contents. Omit it for an empty database.
                properties:
                  branchOf:
                    description: A branch of another Database in the same object-store root.
                    properties:
                      database:
                        description: The name of a Database object.
                        maxLength: 63
                        minLength: 1
                        type: string
                      namespace:
                        description: "The namespace of that Database, whose `allowedNamespaces` must admit this one. Defaults to this object's."
                        maxLength: 63
                        minLength: 1
                        type: string
                      time:
                        description: "The time to branch from, between that Database's `status.earliestRestorableTime` and the present."
                        format: date-time
                        type: string
                      version:
                        description: "The version to branch from. Do not set it together with `time`."
                        format: int64
                        type: integer
                    required:
                    - database
                    type: object
                  copy:
                    description: "With `branchOf` or `restore`: copies all pages, so that the database shares no object with its source."
                    type: boolean
                  restore:
                    description: A branch of a live or dropped database in the same object-store root, by its id.
                    properties:
                      databaseId:
                        description: |-
                          The id of the database to restore. Outside its group's namespace, a Database can restore only
                          databases that were created for its own namespace.
                        maxLength: 36
                        minLength: 1
                        type: string
                      time:
                        description: The time to restore to. The copy has every write that was acknowledged before it.
                        format: date-time
                        type: string
                      version:
                        description: "The version to restore. Do not set it together with `time`."
                        format: int64
                        type: integer
                    required:
                    - databaseId
                    type: object
                  sqlDump:
                    description: A SQL script that initializes the database.
                    properties:
                      configMap:
                        description: The ConfigMap key that holds the script.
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
                      secret:
                        description: The Secret key that holds the script.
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
                      sha256:
                        description: The SHA-256 checksum of the script, in hexadecimal.
                        maxLength: 64
                        type: string
                      url:
                        description: |-
                          The URL of the script: `https://` (presigned URLs work too), or `http://` with `sha256`. It must be
                          below one of the URLs that the operator was installed with (`sourceUrls` in the chart).
                        maxLength: 2048
                        type: string
                        x-kubernetes-validations:
                        - message: "must begin with https://, or with http:// if sha256 is set"
                          rule: "self.matches('^https?://')"
                    type: object
                    x-kubernetes-validations:
                    - message: "sqlDump: set exactly one of url, secret and configMap"
                      rule: "[has(self.url), has(self.secret), has(self.configMap)].filter(x, x).size() == 1"
                    - message: "sqlDump: an http:// URL requires sha256; set it, or use https://"
                      rule: "!has(self.url) || self.url.startsWith('https:') || has(self.sha256)"
                  template:
                    description: |-
                      A branch of another Database that has its limits, labels and quotas, and none of its change feed's
                      events. It must be in the same group or fleet.
                    properties:
                      database:
                        description: The name of a Database object.
                        maxLength: 63
                        minLength: 1
                        type: string
                      namespace:
                        description: "The namespace of that Database, whose `allowedNamespaces` must admit this one. Defaults to this object's."
                        maxLength: 63
                        minLength: 1
                        type: string
                    required:
                    - database
                    type: object
                type: object
                x-kubernetes-validations:
                - message: "source: set exactly one of sqlDump, branchOf, restore and template; omit source for an empty database"
                  rule: "[has(self.sqlDump), has(self.branchOf), has(self.restore), has(self.template)].filter(x, x).size() == 1"
              standbys:
                description: |-
                  Standbys in other groups, in addition to the group's `standbyGroups`. A standby in another
                  object-store root keeps its own copy of the database.
                items:
                  description: A warm standby copy in another group.
                  properties:
                    groupRef:
                      description: The group that hosts the standby.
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
                    readService:
                      default: false
                      description: |-
                        Whether the standby answers reads, at the URL in `status.standbys[].readEndpoint`. A standby in
                        another object-store root cannot.
                      type: boolean
                  required:
                  - groupRef
                  type: object
                maxItems: 4
                type: array
                x-kubernetes-list-type: atomic
              tokens:
                description: Additional tokens, each in its own Secret.
                items:
                  description: An additional token.
                  properties:
                    access:
                      default: ReadOnly
                      description: The access that the token grants.
                      enum:
                      - ReadOnly
                      - ReadWrite
                      type: string
                    name:
                      description: The name of this entry.
                      maxLength: 32
                      minLength: 1
                      type: string
                    permissions:
                      description: "Rights by table, such as `notes:data_read,data_add` or `all:data_read`. They narrow `access`."
                      items:
                        maxLength: 300
                        pattern: "^.+:((data_(read|add|update|delete)|schema_(add|update|delete)),)*(data_(read|add|update|delete)|schema_(add|update|delete))$"
                        type: string
                      maxItems: 64
                      type: array
                      x-kubernetes-list-type: atomic
                    secretName:
                      description: The name of the Secret that holds the token.
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: a Secret's name must contain only a to z, 0 to 9, '-' and '.', and begin and end with a letter or digit
                        rule: "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')"
                  required:
                  - name
                  - secretName
                  type: object
                maxItems: 8
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              tombstoneRetention:
                default: "168h"
                description: |-
                  How long a dropped database's objects stay in the object store. Until then, `source.restore` of a
                  new Database can bring it back.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              ttl:
                description: |-
                  The time to live: the group drops the database this long after this field was set or last changed,
                  whatever `deletionPolicy` says. This object then reports Expired.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
            type: object
            x-kubernetes-validations:
            - message: set exactly one of groupRef and fleet
              rule: "has(self.groupRef) != has(self.fleet)"
            - message: "name: cannot change"
              rule: "has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)"
            - message: "source: cannot change; to start from another source, delete the Database and create it again"
              rule: "has(self.source) == has(oldSelf.source) && (!has(self.source) || self.source == oldSelf.source)"
          status:
            default:
              observedGeneration: -1
            description: The observed state of a database.
            properties:
              changeFeed:
                description: "The value of `spec.changeFeed` that has been applied."
                type: boolean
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
                maxItems: 24
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              controls:
                description: The labels, quotas and block that the spec has set. They too are lifted when they are removed from it.
                items:
                  maxLength: 512
                  type: string
                maxItems: 68
                type: array
                x-kubernetes-list-type: set
              databaseId:
                description: The id of the database. It never changes and is never reused.
                maxLength: 36
                type: string
              databaseName:
                description: The name of the database in its group. A move does not change it.
                maxLength: 128
                type: string
              earlierRestores:
                description: "The ids before `handledRestore`, oldest first. None of them is carried out again."
                items:
                  maxLength: 36
                  type: string
                maxItems: 512
                type: array
                x-kubernetes-list-type: atomic
              earliestRestorableTime:
                description: |-
                  The earliest time that `source.restore` and `source.branchOf` of another Database can name. It is a
                  sample that advances in steps of six hours; `orion db get` shows the current one.
                format: date-time
                type: string
              endpoint:
                description: The URL that clients connect to.
                maxLength: 512
                type: string
              epoch:
                description: The ownership epoch, which increases with each move.
                format: int64
                type: integer
              expiresAt:
                description: When the group drops the database, if that has a time to live.
                format: date-time
                type: string
              group:
                description: |-
                  The group that hosts the database now. It differs from `spec.groupRef` after a PlacementMove or a
                  drain.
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
              handledGroupRef:
                description: "The `spec.groupRef` that was last applied. Only a different value starts a move."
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
              handledRestore:
                description: "The last `spec.restoreInPlace.id` that was carried out or refused."
                maxLength: 36
                type: string
              handledTtl:
                description: "The value of `spec.ttl` that has been applied."
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              limits:
                description: |-
                  The limits last applied from the spec. A limit that is removed from the spec is lifted, and one that
                  was set by other means stays.
                properties:
                  connections:
                    description: The maximum number of open streams.
                    format: int32
                    maximum: 10000
                    minimum: 1
                    type: integer
                  size:
                    description: The maximum size as SQLite sees it. Writes beyond it are rejected.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  statementTimeout:
                    description: The maximum total time for the statements of one request.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
                x-kubernetes-validations:
                - message: "limits.size: must be at least one byte (500m is half a byte; write 500M or 500Mi); omit it to use the group's limit"
                  rule: "!has(self.size) || !isQuantity(string(self.size)) || quantity(string(self.size)).compareTo(quantity('1')) >= 0"
                - message: "limits.statementTimeout: must be more than 0; omit it to use the node's default"
                  rule: "!has(self.statementTimeout) || self.statementTimeout.matches('[1-9]')"
              message:
                description: A one-sentence explanation of the phase.
                maxLength: 256
                type: string
              migrations:
                description: "The applied files of `spec.migrations`. It is absent while a file is pending or has failed."
                properties:
                  checksum:
                    description: A SHA-256 of the names and contents of all files.
                    maxLength: 64
                    type: string
                  files:
                    description: The number of files.
                    format: int32
                    minimum: 0
                    type: integer
                  last:
                    description: The file that sorts last, not counting repeatable ones.
                    maxLength: 253
                    type: string
                required:
                - checksum
                - files
                - last
                type: object
              movingTo:
                description: The target of the move that the spec has requested, until the database is where the spec says.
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
              observedGeneration:
                default: -1
                description: "The `metadata.generation` that this status is based on."
                format: int64
                type: integer
              phase:
                description: A one-word summary of a database's state.
                enum:
                - Pending
                - Creating
                - Importing
                - Ready
                - Moving
                - Degraded
                - Unavailable
                - Deleting
                - Failed
                type: string
              placement:
                description: Why the database is in that group. Present only if the group is in a fleet.
                properties:
                  byFleet:
                    description: Whether the spec left the choice to the fleet. Otherwise the database was pinned to its group.
                    type: boolean
                  cause:
                    description: "The cause in one word, such as `placed`, `load` or `failover`. Absent if none was recorded."
                    maxLength: 32
                    type: string
                  epoch:
                    description: The epoch that this describes.
                    format: int64
                    type: integer
                  message:
                    description: The cause as a sentence.
                    maxLength: 256
                    type: string
                required:
                - byFleet
                - epoch
                - message
                type: object
              replacedVersion:
                description: The version that the last restore in place has replaced. A restore of this version undoes it.
                format: int64
                type: integer
              size:
                description: The rounded size, updated at most once a minute.
                maxLength: 16
                type: string
              standbys:
                description: "The standbys that the spec or the group's `failover.standbyGroups` asks for."
                items:
                  description: The state of one standby copy.
                  properties:
                    behindSeconds:
                      description: "The standby's lag in seconds. It is a sample; `orion db standbys` shows the current value."
                      format: int64
                      type: integer
                    checkedAt:
                      description: When the standby last read and verified every page of the database.
                      format: date-time
                      type: string
                    declared:
                      description: "Whether `spec.standbys` has declared this standby. The spec removes no standby that the CLI declared."
                      type: boolean
                    group:
                      description: "The standby's group, as `namespace/name`."
                      maxLength: 94
                      type: string
                    readEndpoint:
                      description: The URL at which the standby answers reads, with the tokens of the database's Secrets.
                      maxLength: 512
                      type: string
                    state:
                      description: Whether a standby could be promoted.
                      enum:
                      - Seeding
                      - Fresh
                      - Stale
                      - Failed
                      type: string
                  required:
                  - group
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
              tokenKeyId:
                description: |-
                  The public key that verifies the tokens in the Secrets, in URL-safe base64. It is the group's key or
                  the database's own.
                maxLength: 64
                type: string
              version:
                description: |-
                  The newest committed version at `versionTime`. It is sampled about every ten minutes; `orion db get`
                  shows the current one.
                format: int64
                type: integer
              versionTime:
                description: "When `version` was first seen, RFC 3339."
                format: date-time
                type: string
            type: object
        required:
        - spec
        title: Database
        type: object
        x-kubernetes-validations:
        - message: "name: must be a DNS label, because its Service has this name"
          rule: "self.metadata.name.size() <= 63 && self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
        - message: "tokens: each token needs its own secretName, different from <name>-db, <name>-db-keys and connection.secretName"
          rule: "has(self.status) || !has(self.spec.tokens) || (self.spec.tokens.all(t, self.spec.tokens.exists_one(o, o.secretName == t.secretName)) && ![self.metadata.name + '-db', self.metadata.name + '-db-keys'].exists(n, self.spec.tokens.exists(t, t.secretName == n)) && !(has(self.spec.connection.secretName) && self.spec.tokens.exists(t, t.secretName == self.spec.connection.secretName)))"
        - message: "tokens: each token needs its own secretName, different from <name>-db, <name>-db-keys and connection.secretName"
          rule: "self.spec == oldSelf.spec || !has(self.spec.tokens) || (self.spec.tokens.all(t, self.spec.tokens.exists_one(o, o.secretName == t.secretName)) && ![self.metadata.name + '-db', self.metadata.name + '-db-keys'].exists(n, self.spec.tokens.exists(t, t.secretName == n)) && !(has(self.spec.connection.secretName) && self.spec.tokens.exists(t, t.secretName == self.spec.connection.secretName)))"
    served: true
    storage: true
    subresources:
      status: {}
