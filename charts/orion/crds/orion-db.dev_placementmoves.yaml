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
            description: Which database goes where.
            properties:
              bandwidth:
                description: Most bytes a second that are copied. A move within one object store copies nothing.
                maxLength: 32
                pattern: "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+)(([KMGTPE]i)|[numkMGTPE]|([eE][-+]?[0-9]+))?$"
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: write an amount as 10Gi, 500Mi, 500m or 1024
                  rule: isQuantity(string(self))
              cancel:
                default: false
                description: Cancels the move, unless the target has claimed the database already.
                type: boolean
              databaseRef:
                description: The Database object, of this namespace.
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
                - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              force:
                default: false
                description: "With Promote: also without the checks."
                type: boolean
              maxStaleness:
                description: "With Promote: how far the standby may lag."
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              repair:
                description: Makes a running move retry its present step at once.
                properties:
                  id:
                    description: Another one repairs again.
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
                description: The group to own it.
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
              timeout:
                default: "1h"
                description: How long after the creation of this object the move is given up.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              ttlAfterFinished:
                default: "168h"
                description: How long this object stays once the move is over.
                maxLength: 32
                type: string
                x-kubernetes-validations:
                - message: write a time as 500ms, 30s, 5m or 1h30m; a day is 24h
                  rule: "self.matches('^([0-9]+([.][0-9]+)?(ms|s|m|h))+$')"
              type:
                default: Move
                description: Move a database that serves, or promote a standby. This version does not support Promote.
                enum:
                - Move
                - Promote
                type: string
              unmanaged:
                description: A database without an object.
                properties:
                  databaseId:
                    description: Its id.
                    maxLength: 36
                    minLength: 1
                    type: string
                  group:
                    description: The group that holds it, of this namespace.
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
            - message: a move cannot be changed into another; make a new PlacementMove
              rule: "has(self.databaseRef) == has(oldSelf.databaseRef) && (!has(self.databaseRef) || self.databaseRef == oldSelf.databaseRef) && has(self.unmanaged) == has(oldSelf.unmanaged) && (!has(self.unmanaged) || self.unmanaged == oldSelf.unmanaged) && self.target == oldSelf.target && self.type == oldSelf.type && self.force == oldSelf.force"
            - message: "cancel: cannot be taken back; make a new PlacementMove"
              rule: "self.cancel || !oldSelf.cancel"
            - message: "force and maxStaleness: only with type Promote"
              rule: "self.type == 'Promote' || (!self.force && !has(self.maxStaleness))"
          status:
            description: How far a move is.
            properties:
              attempts:
                description: How often a step was tried.
                format: int64
                type: integer
              conditions:
                description: "In detail: Accepted, Fenced, Complete."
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
              copied:
                description: Bytes that were copied.
                maxLength: 16
                type: string
              database:
                description: Name of the database in its group.
                maxLength: 128
                type: string
              databaseId:
                description: Its id.
                maxLength: 36
                type: string
              fencedVersion:
                description: The last version before the fence.
                format: int64
                type: integer
              finishedAt:
                description: When it was over.
                format: date-time
                type: string
              handledRepair:
                description: "The `spec.repair.id` that was carried out last."
                maxLength: 36
                type: string
              history:
                description: Its steps.
                items:
                  description: One step of a move.
                  properties:
                    at:
                      description: When.
                      format: date-time
                      type: string
                    message:
                      description: Why, for people.
                      maxLength: 256
                      type: string
                    phase:
                      description: What began.
                      maxLength: 16
                      type: string
                    reason:
                      description: Why, for programs.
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
                description: Versions that a promotion lost.
                format: int64
                type: integer
              message:
                description: Why, in one sentence.
                maxLength: 256
                type: string
              objectsReused:
                description: Objects that were there already.
                format: int64
                type: integer
              observedGeneration:
                description: "The `metadata.generation` that this is about."
                format: int64
                type: integer
              pause:
                description: How long requests were held.
                maxLength: 16
                type: string
              phase:
                description: A move in one word.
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
                description: The group that it leaves.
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
              sourceEpoch:
                description: Ownership counter before.
                format: int64
                type: integer
              startedAt:
                description: When it began.
                format: date-time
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
