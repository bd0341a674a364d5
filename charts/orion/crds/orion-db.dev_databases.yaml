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
            description: What a database is to be.
            properties:
              adopt:
                description: |-
                  A database that is there already, to be managed by this object from now on: its id, or `Existing` for whichever has the
                  name and no other object, and else a new one.
                maxLength: 36
                type: string
                x-kubernetes-validations:
                - message: "adopt: the id of a database (orion db list shows it), or Existing"
                  rule: "self == 'Existing' || self.matches('^[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}$')"
              connection:
                default: {}
                description: Names of the Secret and the Service.
                properties:
                  secretName:
                    description: The Secret's name; absent for <name>-db.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: a Secret's name has a to z, 0 to 9, '-' and '.', and begins and ends with a letter or digit
                      rule: "self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')"
                  service:
                    default: ExternalName
                    description: Whether there is a Service.
                    enum:
                    - ExternalName
                    - None
                    type: string
                  serviceName:
                    description: The Service's name; absent for <name>.
                    maxLength: 63
                    type: string
                    x-kubernetes-validations:
                    - message: a Service's name has a to z, 0 to 9 and '-', begins with a letter and ends with a letter or digit
                      rule: "self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')"
                type: object
              deletionPolicy:
                default: Retain
                description: What happens to the data with this object.
                enum:
                - Retain
                - Delete
                type: string
              failover:
                description: What differs from the group's failover.
                properties:
                  automatic:
                    description: Promote a standby without a person.
                    type: boolean
                  maxStaleness:
                    description: How far a standby may lag to be promoted.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
              groupRef:
                description: The group to hold it. A change moves the database to the new group, which must share the object store.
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
              limits:
                default: {}
                description: Limits that differ from the group's.
                properties:
                  connections:
                    description: Open streams.
                    format: int32
                    maximum: 10000
                    minimum: 1
                    type: integer
                  size:
                    description: Bytes as SQLite sees them; writes beyond are refused.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  statementTimeout:
                    description: Longest time of all statements of one request.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
                x-kubernetes-validations:
                - message: "limits.size: at least a byte (500m is half of one; write 500M or 500Mi); leave it out for the group's"
                  rule: "!has(self.size) || !isQuantity(string(self.size)) || quantity(string(self.size)).compareTo(quantity('1')) >= 0"
                - message: "limits.statementTimeout: more than 0; leave it out for the node's"
                  rule: "!has(self.statementTimeout) || self.statementTimeout.matches('[1-9]')"
              name:
                description: Its name in the group; absent for this object's own.
                maxLength: 128
                type: string
                x-kubernetes-validations:
                - message: a to z, 0 to 9, '-', '_' and '.', beginning and ending with a letter or digit
                  rule: "self.matches('^[a-z0-9]([-_.a-z0-9]*[a-z0-9])?$')"
              placement:
                default: Sticky
                description: "Whether the database moves back to `groupRef` after a PlacementMove or a drain has moved it away."
                enum:
                - Sticky
                - Enforce
                type: string
              readPolicy:
                default: Strong
                description: "How fresh reads are that do not say it themselves: Session without a token as Local, BoundedStaleness at most 10 s old."
                enum:
                - Strong
                - RevocationSafe
                - Session
                - BoundedStaleness
                - Local
                type: string
              source:
                description: What it holds at first; absent for nothing.
                properties:
                  branchOf:
                    description: What another database holds.
                    properties:
                      database:
                        description: Name of the Database object.
                        maxLength: 63
                        minLength: 1
                        type: string
                      time:
                        description: As of this time.
                        format: date-time
                        type: string
                      version:
                        description: As of this version.
                        format: int64
                        type: integer
                    required:
                    - database
                    type: object
                  restore:
                    description: What a database held.
                    properties:
                      databaseId:
                        description: Its id.
                        maxLength: 36
                        minLength: 1
                        type: string
                      time:
                        description: As of this time.
                        format: date-time
                        type: string
                    required:
                    - databaseId
                    type: object
                  sqlDump:
                    description: The result of a script.
                    properties:
                      configMap:
                        description: In a ConfigMap.
                        properties:
                          key:
                            description: The key in its data.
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
                        description: In a Secret.
                        properties:
                          key:
                            description: The key in its data.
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
                        description: Its checksum, in hexadecimal.
                        maxLength: 64
                        type: string
                      url:
                        description: |-
                          Where it lies: `https://`, also signed in advance by an object store; or `http://` with its `sha256`. The operator reads only below
                          URLs that it was installed with (`sourceUrls` of the chart).
                        maxLength: 2048
                        type: string
                        x-kubernetes-validations:
                        - message: "begin with https://, or with http:// and add sha256"
                          rule: "self.matches('^https?://')"
                    type: object
                    x-kubernetes-validations:
                    - message: "sqlDump: set exactly one of url, secret and configMap"
                      rule: "[has(self.url), has(self.secret), has(self.configMap)].filter(x, x).size() == 1"
                    - message: "sqlDump: a script that comes by http:// needs its sha256; or use https://"
                      rule: "!has(self.url) || self.url.startsWith('https:') || has(self.sha256)"
                type: object
                x-kubernetes-validations:
                - message: "source: set exactly one of sqlDump, branchOf and restore; leave source out for an empty database"
                  rule: "[has(self.sqlDump), has(self.branchOf), has(self.restore)].filter(x, x).size() == 1"
              standbys:
                description: Warm copies in other groups.
                items:
                  description: A warm copy in another group.
                  properties:
                    groupRef:
                      description: The other group.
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
                    readService:
                      default: false
                      description: Whether it gets a Service for reads.
                      type: boolean
                  required:
                  - groupRef
                  type: object
                maxItems: 4
                type: array
                x-kubernetes-list-type: atomic
              tokens:
                description: Further tokens, each in a Secret of its own.
                items:
                  description: A further token.
                  properties:
                    access:
                      default: ReadOnly
                      description: What it allows.
                      enum:
                      - ReadOnly
                      - ReadWrite
                      type: string
                    name:
                      description: Its name in this list.
                      maxLength: 32
                      minLength: 1
                      type: string
                    secretName:
                      description: The Secret that holds it.
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: a Secret's name has a to z, 0 to 9, '-' and '.', and begins and ends with a letter or digit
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
                description: How long the objects of a dropped database stay in the object store. Nothing here brings it back.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
            required:
            - groupRef
            type: object
            x-kubernetes-validations:
            - message: "name: cannot change"
              rule: "has(self.name) == has(oldSelf.name) && (!has(self.name) || self.name == oldSelf.name)"
            - message: "source: is read once, at creation; cannot change"
              rule: "has(self.source) == has(oldSelf.source) && (!has(self.source) || self.source == oldSelf.source)"
          status:
            description: What a database is now.
            properties:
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
              databaseId:
                description: Never changes, never used again.
                maxLength: 36
                type: string
              databaseName:
                description: Its name in the group. A move does not change it.
                maxLength: 128
                type: string
              endpoint:
                description: URL that clients take as it stands.
                maxLength: 512
                type: string
              epoch:
                description: Ownership counter.
                format: int64
                type: integer
              group:
                description: "The group that holds it now, which differs from `spec.groupRef` after a PlacementMove or a drain."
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
              handledGroupRef:
                description: "The `spec.groupRef` that was carried out last: only another one makes a move."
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
              limits:
                description: "Limits that the spec named last: one that leaves it ends, and one that somebody else set stays."
                properties:
                  connections:
                    description: Open streams.
                    format: int32
                    maximum: 10000
                    minimum: 1
                    type: integer
                  size:
                    description: Bytes as SQLite sees them; writes beyond are refused.
                    maxLength: 32
                    pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: write an amount as 10Gi, 500Mi, 500m or 1024
                      rule: isQuantity(string(self))
                  statementTimeout:
                    description: Longest time of all statements of one request.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                      rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
                type: object
                x-kubernetes-validations:
                - message: "limits.size: at least a byte (500m is half of one; write 500M or 500Mi); leave it out for the group's"
                  rule: "!has(self.size) || !isQuantity(string(self.size)) || quantity(string(self.size)).compareTo(quantity('1')) >= 0"
                - message: "limits.statementTimeout: more than 0; leave it out for the node's"
                  rule: "!has(self.statementTimeout) || self.statementTimeout.matches('[1-9]')"
              message:
                description: Why, in one sentence.
                maxLength: 256
                type: string
              movingTo:
                description: The target of the move that the spec has requested, until the database is where the spec says.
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
              observedGeneration:
                description: "The `metadata.generation` that this is about."
                format: int64
                type: integer
              phase:
                description: A database in one word.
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
              size:
                description: Rounded, at most once a minute.
                maxLength: 16
                type: string
              standbys:
                description: Its copies.
                items:
                  description: A copy.
                  properties:
                    behindSeconds:
                      description: How old it is.
                      format: int64
                      type: integer
                    group:
                      description: "Its group, `namespace/name`."
                      maxLength: 94
                      type: string
                    state:
                      description: Whether a copy could take over.
                      enum:
                      - Seeding
                      - Fresh
                      - Stale
                      - Failed
                      type: string
                  required:
                  - group
                  type: object
                maxItems: 4
                type: array
                x-kubernetes-list-type: atomic
              tokenKeyId:
                description: "Public part of the key that signed the tokens in its Secrets, url-safe base64: the group's, or one of its own."
                maxLength: 64
                type: string
              version:
                description: "Its newest committed version at `versionTime`. A sample, renewed about every ten minutes; `orion db get` has the present one."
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
        - message: "tokens: give each a secretName of its own; <name>-db, <name>-db-keys and that of connection are taken"
          rule: "has(self.status) || !has(self.spec.tokens) || (self.spec.tokens.all(t, self.spec.tokens.exists_one(o, o.secretName == t.secretName)) && ![self.metadata.name + '-db', self.metadata.name + '-db-keys'].exists(n, self.spec.tokens.exists(t, t.secretName == n)) && !(has(self.spec.connection.secretName) && self.spec.tokens.exists(t, t.secretName == self.spec.connection.secretName)))"
        - message: "tokens: give each a secretName of its own; <name>-db, <name>-db-keys and that of connection are taken"
          rule: "self.spec == oldSelf.spec || !has(self.spec.tokens) || (self.spec.tokens.all(t, self.spec.tokens.exists_one(o, o.secretName == t.secretName)) && ![self.metadata.name + '-db', self.metadata.name + '-db-keys'].exists(n, self.spec.tokens.exists(t, t.secretName == n)) && !(has(self.spec.connection.secretName) && self.spec.tokens.exists(t, t.secretName == self.spec.connection.secretName)))"
    served: true
    storage: true
    subresources:
      status: {}
