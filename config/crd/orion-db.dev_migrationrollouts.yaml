# Generated from crds/src by `make generate`; changes here are lost.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: migrationrollouts.orion-db.dev
spec:
  group: orion-db.dev
  names:
    categories:
    - orion
    kind: MigrationRollout
    plural: migrationrollouts
    shortNames:
    - mr
    singular: migrationrollout
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.wave
      name: Wave
      type: string
    - jsonPath: .status.done
      name: Done
      type: string
    - jsonPath: .status.failed
      name: Failed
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
        description: Schema migrations that are applied to many databases in waves, or rehearsed on them.
        properties:
          spec:
            description: |-
              The migrations, the databases and the pace. A change of the files, the selector, the waves or `rehearse`
              cancels a running rollout and starts another one.
            properties:
              fleet:
                description: The fleet whose databases are migrated, in this namespace.
                properties:
                  name:
                    description: The name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              groupRef:
                description: The group whose databases are migrated, in this namespace.
                properties:
                  name:
                    description: The name of the object.
                    maxLength: 253
                    minLength: 1
                    type: string
                required:
                - name
                type: object
              maxFailures:
                default: 0
                description: The rollout stops when more databases than this have failed.
                format: int32
                minimum: 0
                type: integer
              migrations:
                description: Where the migrations are.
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
              pauseBetweenWaves:
                default: false
                description: "Pauses after each wave, until `resume` gets a new value."
                type: boolean
              paused:
                default: false
                description: Starts no further database while it is true.
                type: boolean
              rate:
                description: The most databases that start in a second.
                format: int32
                minimum: 1
                type: integer
              rehearse:
                default: false
                description: Runs the migrations on temporary branches and changes no database. The waves are then ignored.
                type: boolean
              resume:
                description: A new value starts the next wave after a pause, or tries the failed databases again.
                maxLength: 36
                minLength: 1
                type: string
              sample:
                description: Rehearses about this many databases, including the largest, and also one of each other schema.
                format: int32
                minimum: 1
                type: integer
              selector:
                description: Which databases get them, with or without a Database object. By default all do.
                properties:
                  matchLabels:
                    additionalProperties:
                      maxLength: 128
                      type: string
                    description: "It has these labels. They are those of a Database's `spec.labels`, and not of its metadata."
                    maxProperties: 32
                    type: object
                  namePrefix:
                    description: Its name in its group starts with this text.
                    maxLength: 128
                    minLength: 1
                    type: string
                type: object
              waves:
                description: The canaries. All other selected databases form one more wave after these.
                items:
                  description: Some of the selected databases. A database belongs to the first wave that has it.
                  properties:
                    matchLabels:
                      additionalProperties:
                        maxLength: 128
                        type: string
                      description: The databases with these labels.
                      maxProperties: 32
                      type: object
                    percent:
                      description: This share of each group's databases, rounded up. It includes the shares of earlier waves.
                      format: int32
                      maximum: 99
                      minimum: 1
                      type: integer
                  type: object
                  x-kubernetes-validations:
                  - message: set exactly one of percent and matchLabels
                    rule: "has(self.percent) != has(self.matchLabels)"
                maxItems: 16
                type: array
                x-kubernetes-list-type: atomic
            required:
            - migrations
            type: object
            x-kubernetes-validations:
            - message: set exactly one of groupRef and fleet
              rule: "has(self.groupRef) != has(self.fleet)"
            - message: groupRef and fleet cannot change; create a new MigrationRollout
              rule: "has(self.fleet) == has(oldSelf.fleet) && (has(self.fleet) ? self.fleet == oldSelf.fleet : self.groupRef == oldSelf.groupRef)"
            - message: "sample: allowed only with rehearse"
              rule: "self.rehearse || !has(self.sample)"
            - message: "pauseBetweenWaves: needs waves"
              rule: "!self.pauseBetweenWaves || (has(self.waves) && size(self.waves) > 0)"
          status:
            default:
              observedGeneration: -1
            description: The progress of a rollout.
            properties:
              appliedGeneration:
                description: "The `metadata.generation` whose limits and pause the servers have."
                format: int64
                type: integer
              conditions:
                description: The condition Ready, and Reconciling or Stalled.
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
              done:
                description: "The number of databases that have an outcome and of all selected ones, such as `120/1000`."
                maxLength: 48
                type: string
              failed:
                description: The number of databases that have failed.
                format: int64
                type: integer
              findings:
                description: The ten most frequent failures, and for a rehearsal also losses.
                items:
                  description: A failure or a loss that some databases share.
                  properties:
                    cause:
                      description: What has happened.
                      maxLength: 256
                      type: string
                    databases:
                      description: The number of databases.
                      format: int64
                      type: integer
                    examples:
                      description: The names of some of them.
                      maxLength: 256
                      type: string
                  required:
                  - cause
                  - databases
                  - examples
                  type: object
                maxItems: 10
                type: array
                x-kubernetes-list-type: atomic
              handledResume:
                description: "The `spec.resume` that was last applied."
                maxLength: 36
                type: string
              message:
                description: A one-sentence explanation of the phase.
                maxLength: 256
                type: string
              observedGeneration:
                default: -1
                description: "The `metadata.generation` that this status is based on."
                format: int64
                type: integer
              phase:
                description: A one-word summary of a rollout's progress.
                enum:
                - Pending
                - Running
                - Paused
                - Stopped
                - Completed
                - Failed
                - Cancelled
                type: string
              revision:
                description: How many rollouts this object has declared.
                format: int32
                minimum: 0
                type: integer
              rollout:
                description: "The name of the rollout on the servers, for `orion rollout report`."
                maxLength: 128
                type: string
              wave:
                description: "The number of the present wave and of all waves, such as `2/3`."
                maxLength: 8
                type: string
              waves:
                description: The waves, in their order.
                items:
                  description: The databases of one wave, by their outcomes.
                  properties:
                    failed:
                      description: Those that have failed.
                      format: int64
                      type: integer
                    migrated:
                      description: Those that were migrated, or in a rehearsal would be.
                      format: int64
                      type: integer
                    name:
                      description: Which databases it has.
                      maxLength: 128
                      type: string
                    pending:
                      description: Those that are still to be tried.
                      format: int64
                      type: integer
                    upToDate:
                      description: Those that had all files already.
                      format: int64
                      type: integer
                  required:
                  - failed
                  - migrated
                  - name
                  - pending
                  - upToDate
                  type: object
                maxItems: 17
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: MigrationRollout
        type: object
    served: true
    storage: true
    subresources:
      status: {}
