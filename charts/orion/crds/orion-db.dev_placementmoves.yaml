# Generated from crds/src by `make generate`; changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: placementmoves.orion-db.dev
spec:
  group: orion-db.dev
  names:
    categories:
    - orion
    kind: PlacementMove
    plural: placementmoves
    shortNames:
    - pm
    singular: placementmove
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.database
      name: Database
      type: string
    - jsonPath: .status.source.name
      name: From
      type: string
    - jsonPath: .spec.target.name
      name: To
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.pause
      name: Pause
      type: string
    - jsonPath: .status.copied
      name: Copied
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
        description: One move of a database to another ReplicationGroup, or the promotion of a standby.
        properties:
          spec:
            description: The database to move, and its target.
            properties:
              bandwidth:
                description: |-
                  The maximum number of bytes copied per second to another object-store root. Values below 64Ki count as
                  64Ki. A move within one root copies nothing.
                maxLength: 32
                pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: must be a quantity such as 10Gi, 500Mi, 500m or 1024
                  rule: isQuantity(string(self))
              cancel:
                default: false
                description: Cancels the move, unless the target has claimed the database already.
                type: boolean
              databaseRef:
                description: The Database object to move, in this namespace.
                properties:
                  name:
                    description: Name of the Database object.
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              drainTimeout:
                default: "5s"
                description: How long an open transaction may delay the move before it is rolled back.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              force:
                default: false
                description: |-
                  With Promote: take over even if other databases go along, or the standby is too stale or damaged. A
                  standby in another object-store root needs this unless its source is healthy.
                type: boolean
              maxStaleness:
                description: |-
                  With Promote: the longest period of acknowledged writes that may be lost. Defaults to the Database's
                  `failover.maxStaleness`, and then to the group's.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              repair:
                description: Makes a running move retry its present step at once.
                properties:
                  id:
                    description: Identifies the request. A new value triggers another repair.
                    maxLength: 36
                    minLength: 1
                    type: string
                  phase:
                    description: The phase that the move must be in. In any other phase the repair is refused.
                    enum:
                    - Planned
                    - Fenced
                    - Cloning
                    - CatchingUp
                    - Switching
                    type: string
                required:
                - id
                - phase
                type: object
              target:
                description: The group that is to own the database.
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
              timeout:
                default: "1h"
                description: |-
                  How long after the creation of this object the move is given up. It includes the time to copy the
                  database to another object-store root.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              ttlAfterFinished:
                description: |-
                  Deletes this object this long after the move has finished. Do not set it in a manifest that is applied
                  again, because the move would run again. `168h`, which earlier releases filled in, counts as unset.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: must be a duration such as 500ms, 30s, 5m or 1h30m; write a day as 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              type:
                default: Move
                description: |-
                  Move a database that serves, or Promote its standby. Within one object-store root, Promote takes all
                  databases of a dead group.
                enum:
                - Move
                - Promote
                type: string
              unmanaged:
                description: A database to move that has no Database object.
                properties:
                  databaseId:
                    description: The id of the database.
                    maxLength: 36
                    minLength: 1
                    type: string
                  group:
                    description: The group that hosts the database, in this namespace.
                    maxLength: 30
                    minLength: 1
                    type: string
                required:
                - databaseId
                - group
                type: object
            required:
            - target
            type: object
            x-kubernetes-validations:
            - message: set exactly one of databaseRef and unmanaged
              rule: "has(self.databaseRef) != has(self.unmanaged)"
            - message: the database, target, type and force of a move cannot change; create a new PlacementMove
              rule: "has(self.databaseRef) == has(oldSelf.databaseRef) && (!has(self.databaseRef) || self.databaseRef == oldSelf.databaseRef) && has(self.unmanaged) == has(oldSelf.unmanaged) && (!has(self.unmanaged) || self.unmanaged == oldSelf.unmanaged) && self.target == oldSelf.target && self.type == oldSelf.type && self.force == oldSelf.force"
            - message: "cancel: cannot be undone; create a new PlacementMove"
              rule: "self.cancel || !oldSelf.cancel"
            - message: "force and maxStaleness: allowed only with type Promote"
              rule: "self.type == 'Promote' || (!self.force && !has(self.maxStaleness))"
          status:
            default:
              observedGeneration: -1
            description: The progress of a move.
            properties:
              attempts:
                description: The number of attempts at a step.
                format: int64
                type: integer
              completeUntil:
                description: "After a promotion from a dead group: the database has every write acknowledged before this time."
                format: date-time
                type: string
              conditions:
                description: The conditions Accepted, Fenced and Complete, and Reconciling or Stalled.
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
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              copied:
                description: Bytes that were copied.
                maxLength: 16
                type: string
              database:
                description: Name of the database in its group.
                maxLength: 128
                type: string
              databaseId:
                description: The id of the database.
                maxLength: 36
                type: string
              fencedVersion:
                description: The last version before the fence, or the last version that a promotion has recovered.
                format: int64
                type: integer
              finishedAt:
                description: When the move finished.
                format: date-time
                type: string
              handledRepair:
                description: "The `spec.repair.id` that was last applied."
                maxLength: 36
                type: string
              history:
                description: The steps of the move, oldest first.
                items:
                  description: One step of a move.
                  properties:
                    at:
                      description: When the phase started.
                      format: date-time
                      type: string
                    message:
                      description: A human-readable explanation.
                      maxLength: 256
                      type: string
                    phase:
                      description: The phase that started.
                      maxLength: 16
                      type: string
                    reason:
                      description: A machine-readable reason.
                      maxLength: 64
                      type: string
                  required:
                  - at
                  - phase
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              lostVersions:
                description: "Not set, because a dead group cannot report its last version. See `completeUntil`."
                format: int64
                type: integer
              message:
                description: A one-sentence explanation of the phase.
                maxLength: 256
                type: string
              objectsReused:
                description: The number of objects that did not have to be copied.
                format: int64
                type: integer
              observedGeneration:
                default: -1
                description: "The `metadata.generation` that this status is based on."
                format: int64
                type: integer
              pause:
                description: How long requests were held.
                maxLength: 16
                type: string
              phase:
                description: A one-word summary of a move's progress.
                enum:
                - Pending
                - Planned
                - Preparing
                - Fenced
                - Cloning
                - CatchingUp
                - Switching
                - Completed
                - Cancelled
                - Failed
                type: string
              source:
                description: The group that the database leaves.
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
              sourceEpoch:
                description: The database's ownership epoch before the move.
                format: int64
                type: integer
              startedAt:
                description: When the move started.
                format: date-time
                type: string
              total:
                description: The size of the database, if the move copies it to another object-store root.
                maxLength: 16
                type: string
            type: object
        required:
        - spec
        title: PlacementMove
        type: object
    served: true
    storage: true
    subresources:
      status: {}
