# The data routes of the OpenAPI document. This file is written by hand, and is merged into the generated openapi.json.
# tests/openapi/run compares it with a running server.

tags:
  - {name: sql, description: 'SQL over HTTP, in the JSON form of the Hrana protocol'}
  - {name: buckets, description: 'CRDT buckets: registers, sets and counters'}
  - {name: procedures, description: Named lists of statements that run as one transaction}
  - {name: schedules, description: 'Procedures that run at given times, and times to live for rows'}
  - {name: webhooks, description: URLs that receive the change feed}
  - {name: locks, description: Leases with fencing tokens}
  - {name: sagas, description: Steps in several databases that are undone if a later one fails}
  - {name: transactions, description: Atomic changes of several databases}

paths:
  /{database}/v1/execute:
    parameters:
      - $ref: '#/components/parameters/Database'
    post:
      tags: [sql]
      operationId: execute_statement
      summary: Run one statement, as in Hrana 1.
      description: If the statement fails, the whole request fails. A violated constraint has the status 400.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinAppliedIndex'
        - $ref: '#/components/parameters/ReadTimeout'
        - $ref: '#/components/parameters/StatementTime'
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Execute'}
      responses:
        '200': {$ref: '#/components/responses/Executed'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/v1/batch:
    parameters:
      - $ref: '#/components/parameters/Database'
    post:
      tags: [sql]
      operationId: execute_batch
      summary: Run one batch, as in Hrana 1.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinAppliedIndex'
        - $ref: '#/components/parameters/ReadTimeout'
        - $ref: '#/components/parameters/StatementTime'
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Batch'}
      responses:
        '200': {$ref: '#/components/responses/BatchExecuted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/v2/pipeline:
    parameters:
      - $ref: '#/components/parameters/Database'
    post:
      tags: [sql]
      operationId: run_pipeline_v2
      summary: Run a Hrana 2 pipeline.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinAppliedIndex'
        - $ref: '#/components/parameters/ReadTimeout'
        - $ref: '#/components/parameters/StatementTime'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/MoreRows'
      requestBody: {$ref: '#/components/requestBodies/Pipeline'}
      responses:
        '200': {$ref: '#/components/responses/Pipeline'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/v3/pipeline:
    parameters:
      - $ref: '#/components/parameters/Database'
    post:
      tags: [sql]
      operationId: run_pipeline_v3
      summary: Run a Hrana 3 pipeline.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinAppliedIndex'
        - $ref: '#/components/parameters/ReadTimeout'
        - $ref: '#/components/parameters/StatementTime'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/MoreRows'
      requestBody: {$ref: '#/components/requestBodies/Pipeline'}
      responses:
        '200': {$ref: '#/components/responses/Pipeline'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/buckets:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [buckets]
      operationId: list_buckets
      summary: List the buckets, including `kv`, `set` and `counter`.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Buckets'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    post:
      tags: [buckets]
      operationId: create_bucket
      summary: Create a bucket.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/NewBucket'}
      responses:
        '201': {$ref: '#/components/responses/Bucket'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/buckets/{bucket}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
    get:
      tags: [buckets]
      operationId: get_bucket
      summary: Show a bucket's settings and the status of its peers.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Bucket'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    patch:
      tags: [buckets]
      operationId: change_bucket
      summary: Change a bucket's TTL, consistency or peers. Only what is in the request changes.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/BucketChange'}
      responses:
        '200': {$ref: '#/components/responses/Bucket'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [buckets]
      operationId: delete_bucket
      summary: Delete a bucket and its keys. Its peers keep theirs. A built-in bucket cannot be deleted.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/buckets/{bucket}/merge:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
    post:
      tags: [buckets]
      operationId: merge_bucket
      summary: Merge the states of keys from a peer. Only Orion's servers call this.
      requestBody: {$ref: '#/components/requestBodies/Merge'}
      responses:
        '200': {$ref: '#/components/responses/Merged'}
        '404': {$ref: '#/components/responses/Missing'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/bucket/{bucket}/{key}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
      - $ref: '#/components/parameters/Key'
    get:
      tags: [buckets]
      operationId: get_key
      summary: Show a key's value.
      description: A missing key, an expired key and an empty set have the status 404.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [buckets]
      operationId: put_key
      summary: Set a register in a bucket of the type `lww`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Register'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [buckets]
      operationId: delete_key
      summary: Delete a key.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/bucket/{bucket}/{key}/add:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: add_element
      summary: Add an element to a set in a bucket of the type `orswot`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Element'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/bucket/{bucket}/{key}/remove:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: remove_element
      summary: Remove an element from a set in a bucket of the type `orswot`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Element'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/bucket/{bucket}/{key}/increment:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: increment_key
      summary: Add to a counter in a bucket of the type `pn_counter`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Amount'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/bucket/{bucket}/{key}/decrement:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Bucket'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: decrement_key
      summary: Subtract from a counter in a bucket of the type `pn_counter`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Amount'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/kv/{key}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    get:
      tags: [buckets]
      operationId: get_register
      summary: Show a register in the bucket `kv`.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [buckets]
      operationId: put_register
      summary: Set a register in the bucket `kv`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Register'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [buckets]
      operationId: delete_register
      summary: Delete a register in the bucket `kv`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/set/{key}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    get:
      tags: [buckets]
      operationId: get_set
      summary: Show a set in the bucket `set`.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [buckets]
      operationId: delete_set
      summary: Delete a set in the bucket `set`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/set/{key}/add:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: add_to_set
      summary: Add an element to a set in the bucket `set`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Element'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/set/{key}/remove:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: remove_from_set
      summary: Remove an element from a set in the bucket `set`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Element'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/counter/{key}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    get:
      tags: [buckets]
      operationId: get_counter
      summary: Show a counter in the bucket `counter`.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [buckets]
      operationId: delete_counter
      summary: Delete a counter in the bucket `counter`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/counter/{key}/increment:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: increment_counter
      summary: Add to a counter in the bucket `counter`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Amount'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/counter/{key}/decrement:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Key'
    post:
      tags: [buckets]
      operationId: decrement_counter
      summary: Subtract from a counter in the bucket `counter`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Amount'}
      responses:
        '200': {$ref: '#/components/responses/Key'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/procedures:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [procedures]
      operationId: list_procedures
      summary: List the procedures, ordered by name.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Procedures'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/exposed:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [procedures]
      operationId: list_exposed_procedures
      summary: List the exposed procedures that the token may call, ordered by name.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200':
          description: The procedures, without their statements.
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/ExposedProcedure'}}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/procedures/{name}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    get:
      tags: [procedures]
      operationId: get_procedure
      summary: Show a procedure.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Procedure'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [procedures]
      operationId: define_procedure
      summary: Define a procedure. An equal definition changes nothing.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Procedure'}
      responses:
        '200': {$ref: '#/components/responses/Procedure'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [procedures]
      operationId: delete_procedure
      summary: Delete a procedure.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    post:
      tags: [procedures]
      operationId: call_procedure
      summary: Run a procedure as one transaction, with the rights of the caller.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/ProcedureCall'}
      responses:
        '200': {$ref: '#/components/responses/ProcedureResults'}
        '404': {$ref: '#/components/responses/Missing'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/schedules:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [schedules]
      operationId: list_schedules
      summary: List the schedules, ordered by name.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Schedules'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/schedules/{name}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    get:
      tags: [schedules]
      operationId: get_schedule
      summary: Show a schedule.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Schedule'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [schedules]
      operationId: define_schedule
      summary: Define a schedule. An equal definition changes nothing.
      description: The procedure must exist, and `args` must have all its parameters except `due_ms`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Schedule'}
      responses:
        '200': {$ref: '#/components/responses/Schedule'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [schedules]
      operationId: delete_schedule
      summary: Delete a schedule.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/schedules/{name}/pause:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    post:
      tags: [schedules]
      operationId: pause_schedule
      summary: Pause a schedule.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Schedule'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/schedules/{name}/resume:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    post:
      tags: [schedules]
      operationId: resume_schedule
      summary: Resume a schedule. A cron schedule skips the times that it has missed.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Schedule'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/ttl:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [schedules]
      operationId: list_ttls
      summary: List the times to live, ordered by name.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Ttls'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/ttl/{name}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Table'
    get:
      tags: [schedules]
      operationId: get_ttl
      summary: Show a table's time to live. This reads the whole table, to count `kept_rows`.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Ttl'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [schedules]
      operationId: define_ttl
      summary: Define a table's time to live. An equal definition changes nothing.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Ttl'}
      responses:
        '200': {$ref: '#/components/responses/Ttl'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [schedules]
      operationId: delete_ttl
      summary: Delete a table's time to live.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/ttl/{name}/pause:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Table'
    post:
      tags: [schedules]
      operationId: pause_ttl
      summary: Pause a table's time to live.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Ttl'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/ttl/{name}/resume:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Table'
    post:
      tags: [schedules]
      operationId: resume_ttl
      summary: Resume a table's time to live.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Ttl'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/webhooks:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [webhooks]
      operationId: list_webhooks
      summary: List the webhooks, ordered by name.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Webhooks'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/webhooks/{name}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    get:
      tags: [webhooks]
      operationId: get_webhook
      summary: Show a webhook.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Webhook'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [webhooks]
      operationId: define_webhook
      summary: Define a webhook. An equal definition changes nothing.
      description: The change feed must be on. The webhook starts with the next commit.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody: {$ref: '#/components/requestBodies/Webhook'}
      responses:
        '200': {$ref: '#/components/responses/Webhook'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [webhooks]
      operationId: delete_webhook
      summary: Delete a webhook.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/webhooks/{name}/pause:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    post:
      tags: [webhooks]
      operationId: pause_webhook
      summary: Pause a webhook.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Webhook'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/webhooks/{name}/resume:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    post:
      tags: [webhooks]
      operationId: resume_webhook
      summary: Resume a webhook that is paused or stopped.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Webhook'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/webhooks/{name}/secret:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    get:
      tags: [webhooks]
      operationId: get_webhook_secret
      summary: Show the key of a webhook's signatures to an admin or to the database's provisioner.
      responses:
        '200': {$ref: '#/components/responses/WebhookSecret'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/locks/{name}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    get:
      tags: [locks]
      operationId: list_lock_holders
      summary: List the holders of a lock.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/LockHolders'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    post:
      tags: [locks]
      operationId: take_lock
      summary: Take a lock.
      requestBody: {$ref: '#/components/requestBodies/Lock'}
      responses:
        '200': {$ref: '#/components/responses/Lease'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/locks/{name}/{id}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
      - $ref: '#/components/parameters/LeaseId'
    put:
      tags: [locks]
      operationId: renew_lease
      summary: Renew a lease. A lease that has ended has the status 404.
      requestBody: {$ref: '#/components/requestBodies/Renewal'}
      responses:
        '200': {$ref: '#/components/responses/Lease'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [locks]
      operationId: release_lease
      summary: Release a lease.
      responses:
        '200': {$ref: '#/components/responses/Released'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/sagas:
    parameters:
      - $ref: '#/components/parameters/Database'
    get:
      tags: [sagas]
      operationId: list_sagas
      summary: List the sagas that are unfinished or abandoned, oldest first.
      parameters:
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Sagas'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /{database}/sagas/{name}:
    parameters:
      - $ref: '#/components/parameters/Database'
      - $ref: '#/components/parameters/Name'
    get:
      tags: [sagas]
      operationId: get_saga
      summary: Show a saga.
      parameters:
        - $ref: '#/components/parameters/SagaWait'
        - $ref: '#/components/parameters/ReadPolicy'
        - $ref: '#/components/parameters/SessionToken'
        - $ref: '#/components/parameters/MaxStaleness'
      responses:
        '200': {$ref: '#/components/responses/Saga'}
        '404': {$ref: '#/components/responses/Missing'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    put:
      tags: [sagas]
      operationId: start_saga
      summary: Start a saga. A repeated request starts nothing, but gives an unfinished saga the new token.
      parameters:
        - $ref: '#/components/parameters/SagaWait'
      requestBody: {$ref: '#/components/requestBodies/Saga'}
      responses:
        '200': {$ref: '#/components/responses/Saga'}
        '404': {$ref: '#/components/responses/Missing'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
    delete:
      tags: [sagas]
      operationId: delete_saga
      summary: Forget a saga. Nothing is compensated.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}
  /v1/transaction:
    post:
      tags: [transactions]
      operationId: run_transaction
      summary: Change several databases atomically.
      description: >-
        An error that starts with "the transaction was rolled back" has changed nothing. After `ORION_COMMIT_UNKNOWN`,
        the transaction has committed everywhere or nowhere. This route refuses an idempotency key.
      requestBody: {$ref: '#/components/requestBodies/Transaction'}
      responses:
        '200': {$ref: '#/components/responses/TransactionResults'}
        '404': {$ref: '#/components/responses/Missing'}
        '409': {$ref: '#/components/responses/Conflict'}
        '4XX': {$ref: '#/components/responses/Refused'}
        '5XX': {$ref: '#/components/responses/Failed'}

components:
  parameters:
    Database:
      name: database
      in: path
      required: true
      description: The name of the database. `<name>@<time or version>` reads its past.
      schema: {type: string, minLength: 1}
    Bucket: {name: bucket, in: path, required: true, schema: {$ref: '#/components/schemas/BucketName'}}
    Key:
      name: key
      in: path
      required: true
      description: Up to 1,024 bytes, without NUL. Percent-encode it, including any `/`.
      schema: {type: string, minLength: 1, maxLength: 1024}
    Name:
      name: name
      in: path
      required: true
      description: Up to 256 bytes, without control characters.
      schema: {type: string, pattern: '^[^\x00-\x1f\x7f-\x9f]+$', maxLength: 256}
    Table:
      name: name
      in: path
      required: true
      description: The name of the table.
      schema: {type: string, minLength: 1, maxLength: 256}
    LeaseId:
      name: id
      in: path
      required: true
      description: The `id` that the grant has returned.
      schema: {type: string, format: uuid}
    SagaWait:
      name: wait_ms
      in: query
      description: How long the request waits for the end of the saga.
      schema: {type: integer, minimum: 0, maximum: 60000, default: 0}
    ReadPolicy:
      name: x-orion-read-policy
      in: header
      description: Overrides the read policy of the database or the bucket.
      schema: {$ref: '#/components/schemas/ReadPolicy'}
    SessionToken:
      name: x-orion-session-token
      in: header
      description: A token from an earlier reply. The read sees at least that state. The policy `session` requires it.
      schema: {type: string}
    MaxStaleness:
      name: x-orion-max-staleness-ms
      in: header
      description: The greatest age of the data. The policy `bounded_staleness` requires it.
      schema: {type: integer, minimum: 0}
    MinAppliedIndex:
      name: x-orion-min-applied-index
      in: header
      description: The read waits until the node has applied this version of the database.
      schema: {type: integer, minimum: 0}
    ReadTimeout:
      name: x-orion-read-timeout-ms
      in: header
      description: How long a read waits for recent enough data.
      schema: {type: integer, minimum: 0, maximum: 60000, default: 1000}
    StatementTime:
      name: x-orion-statement-time-ms
      in: header
      description: More time for the request's statements, in milliseconds, or `unlimited`.
      schema: {type: string, pattern: '^([0-9]+|unlimited)$'}
    MoreRows:
      name: x-orion-more-rows
      in: header
      description: Lets the server return a large result in parts, which `fetch_rows` continues.
      schema: {type: boolean, default: false}
    IdempotencyKey:
      name: x-orion-idempotency-key
      in: header
      description: Makes a write safe to retry. The server applies it once. The key can have 512 bytes.
      schema: {type: string, minLength: 1, maxLength: 512}

  headers:
    SessionToken:
      description: Send it with a later read, which then sees at least the state of this reply.
      schema: {type: string}
    ErrorCode: {description: The same as `code` in the body., required: true, schema: {type: string}}

  requestBodies:
    Execute:
      required: true
      content:
        application/json:
          schema: {type: object, required: [stmt], properties: {stmt: {$ref: '#/components/schemas/HranaStatement'}}}
          example: {stmt: {sql: 'SELECT item, count FROM stock WHERE count >= ?', args: [0]}}
    Batch:
      required: true
      content:
        application/json:
          schema: {type: object, required: [batch], properties: {batch: {$ref: '#/components/schemas/HranaBatch'}}}
          example:
            batch:
              steps:
                - stmt: {sql: 'INSERT INTO stock (item, count) VALUES (?, ?)', args: [tea, 5]}
                - condition: {type: error, step: 0}
                  stmt: {sql: 'UPDATE stock SET count = ? WHERE item = ?', args: [5, tea]}
    Pipeline:
      required: true
      content:
        application/json:
          schema: {$ref: '#/components/schemas/HranaPipeline'}
          example: {requests: [{type: execute, stmt: {sql: 'SELECT item, count FROM stock'}}, {type: close}]}
    NewBucket:
      required: true
      content:
        application/json:
          schema: {allOf: [{$ref: '#/components/schemas/BucketSettings'}, {type: object, required: [name, type]}]}
          example: {name: sessions, type: lww, ttl_seconds: 3600}
    BucketChange:
      content:
        application/json: {schema: {$ref: '#/components/schemas/BucketSettings'}, example: {consistency: eventual}}
    Merge:
      required: true
      content:
        application/json:
          schema: {$ref: '#/components/schemas/BucketMessage'}
          example: {format: 1, type: lww, ttl_seconds: null, keys: {}}
    Register:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [value]
            additionalProperties: false
            properties: {value: {description: Any JSON. Numbers keep all of their digits.}}
          example: {value: {dark: true}}
    Element:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [element]
            additionalProperties: false
            properties: {element: {description: 'Any JSON, nested up to 32 levels. `1` and `1.0` differ.'}}
          example: {element: ada}
    Amount:
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            properties: {amount: {type: integer, format: int64, minimum: 0, default: 1}}
          example: {amount: 5}
    Procedure:
      required: true
      content:
        application/json:
          schema: {$ref: '#/components/schemas/ProcedureDefinition'}
          example:
            statements:
              - INSERT OR IGNORE INTO stock (item, count) VALUES (:item, 0)
              - {sql: 'UPDATE stock SET count = count + :n WHERE item = :item', must_change: 1}
              - SELECT count FROM stock WHERE item = :item
    ProcedureCall:
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            properties: {args: {$ref: '#/components/schemas/NamedArguments'}}
          example: {args: {item: tea, 'n': 5}}
    Schedule:
      required: true
      content:
        application/json:
          schema: {$ref: '#/components/schemas/ScheduleDefinition'}
          example: {procedure: add, args: {item: tea, 'n': 10}, cron: 0 6 * * MON-FRI, time_zone: Europe/Berlin}
    Ttl:
      required: true
      content:
        application/json:
          schema: {$ref: '#/components/schemas/TtlDefinition'}
          example: {column: changed_at, seconds: 86400}
    Webhook:
      required: true
      content:
        application/json:
          schema: {$ref: '#/components/schemas/WebhookDefinition'}
          example: {url: 'https://app.example.com/hooks/stock', tables: [stock]}
    Lock:
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            properties:
              mode: {$ref: '#/components/schemas/LockMode', default: exclusive}
              owner:
                type: string
                maxLength: 256
                description: The leases of one owner do not conflict. The default is a random name.
              ttl_ms: {$ref: '#/components/schemas/LeaseTime'}
              wait_ms:
                type: integer
                minimum: 0
                maximum: 60000
                default: 0
                description: How long to wait for the lock. Then the request fails with `ORION_LOCK_HELD`.
          example: {ttl_ms: 30000, wait_ms: 5000}
    Renewal:
      content:
        application/json:
          schema:
            type: object
            additionalProperties: false
            properties: {ttl_ms: {$ref: '#/components/schemas/LeaseTime'}}
          example: {ttl_ms: 30000}
    Saga:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [steps]
            additionalProperties: false
            properties:
              steps: {type: array, minItems: 1, maxItems: 64, items: {$ref: '#/components/schemas/SagaStep'}}
          example:
            steps:
              - database: store
                statements: [UPDATE stock SET count = count - 1]
                compensation: [UPDATE stock SET count = count + 1]
    Transaction:
      required: true
      content:
        application/json:
          schema:
            type: object
            required: [databases]
            additionalProperties: false
            properties:
              databases:
                type: array
                description: Each database may appear once.
                minItems: 1
                maxItems: 16
                items: {$ref: '#/components/schemas/TransactionPart'}
          example:
            databases:
              - {database: store, statements: [UPDATE stock SET count = count - 1]}
              - {database: depot, statements: [UPDATE stock SET count = count + 1 RETURNING count]}

  responses:
    Refused:
      description: >-
        The request was refused. It is invalid or a statement has failed (400), the token is missing or lacks a
        permission (401, 403), the database does not exist (404), it has timed out (408), it conflicts with the state
        of the database (409), it or its result is too large (413), or a quota is reached (429).
      headers: {x-orion-code: {$ref: '#/components/headers/ErrorCode'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/ErrorBody'}}}
    Missing:
      description: The database, or something in it that the request names, does not exist.
      headers: {x-orion-code: {$ref: '#/components/headers/ErrorCode'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/ErrorBody'}}}
    Conflict:
      description: >-
        The request conflicts with the state of the database, as `code` says. For example, the bucket exists, the
        lock is held, the change feed is off, or a statement has violated a constraint or its `must_change`.
      headers: {x-orion-code: {$ref: '#/components/headers/ErrorCode'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/ErrorBody'}}}
    Failed:
      description: >-
        After 503, the request can be retried. After 500 with the code `ORION_COMMIT_UNKNOWN`, a write may or may not
        have been committed.
      headers: {x-orion-code: {$ref: '#/components/headers/ErrorCode'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/ErrorBody'}}}
    Executed:
      description: The result of the statement.
      content:
        application/json:
          schema:
            type: object
            required: [result, orion]
            properties:
              result: {$ref: '#/components/schemas/HranaResult'}
              orion: {$ref: '#/components/schemas/HranaEnvelope'}
    BatchExecuted:
      description: The result or the error of each step.
      content:
        application/json:
          schema:
            type: object
            required: [result, orion]
            properties:
              result: {$ref: '#/components/schemas/HranaBatchResult'}
              orion: {$ref: '#/components/schemas/HranaEnvelope'}
    Pipeline:
      description: The outcome of each request. The error of a statement is one of these outcomes.
      content: {application/json: {schema: {$ref: '#/components/schemas/HranaPipelineReply'}}}
    Deleted:
      description: Whether there was something to delete.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema: {type: object, required: [deleted], properties: {deleted: {type: boolean}}}
    Buckets:
      description: The buckets, ordered by name.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema:
            type: object
            required: [buckets]
            properties: {buckets: {type: array, items: {$ref: '#/components/schemas/Bucket'}}}
    Bucket:
      description: The bucket.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Bucket'}}}
    Merged:
      description: The merge is durable. `replica` changes if this side may have lost what it has acknowledged.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema:
            type: object
            required: [replica]
            properties: {replica: {type: string, pattern: '^[0-9a-f]{16}$'}}
    Key:
      description: The key with its current value.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/BucketKey'}}}
    Procedures:
      description: The procedures.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema: {type: array, items: {$ref: '#/components/schemas/Procedure'}}
    Procedure:
      description: The procedure.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Procedure'}}}
    Schedules:
      description: The schedules.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema: {type: array, items: {$ref: '#/components/schemas/Schedule'}}
    Schedule:
      description: The schedule.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Schedule'}}}
    Ttls:
      description: The times to live.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema: {type: array, items: {$ref: '#/components/schemas/Ttl'}}
    Ttl:
      description: The time to live.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Ttl'}}}
    Webhooks:
      description: The webhooks.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema: {type: array, items: {$ref: '#/components/schemas/Webhook'}}
    Webhook:
      description: The webhook.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Webhook'}}}
    ProcedureResults:
      description: The procedure has committed.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema:
            type: object
            required: [results]
            properties: {results: {$ref: '#/components/schemas/StatementResults'}}
    WebhookSecret:
      description: The key, in the form that Standard Webhooks specifies.
      content:
        application/json:
          schema:
            type: object
            required: [secret]
            properties: {secret: {type: string, pattern: '^whsec_'}}
    LockHolders:
      description: The holders, without the ids of their leases.
      content:
        application/json:
          schema:
            type: object
            required: [holders]
            properties: {holders: {type: array, items: {$ref: '#/components/schemas/LockHolder'}}}
    Lease:
      description: The lease.
      content: {application/json: {schema: {$ref: '#/components/schemas/Lease'}}}
    Released:
      description: Whether the lease still existed.
      content:
        application/json:
          schema: {type: object, required: [released], properties: {released: {type: boolean}}}
    Sagas:
      description: The sagas.
      headers: {x-orion-session-token: {$ref: '#/components/headers/SessionToken'}}
      content:
        application/json:
          schema: {type: array, items: {$ref: '#/components/schemas/Saga'}}
    Saga:
      description: The saga, once it has ended or `wait_ms` has passed.
      content: {application/json: {schema: {$ref: '#/components/schemas/Saga'}}}
    TransactionResults:
      description: The transaction has committed. The results are listed by the name of the database.
      content:
        application/json:
          schema:
            type: object
            required: [results]
            properties:
              results: {type: object, additionalProperties: {$ref: '#/components/schemas/StatementResults'}}

  schemas:
    DatabaseName: {type: string, pattern: '^[a-z0-9][a-z0-9._-]*$', maxLength: 128}

    HranaValue:
      description: >-
        A value with its type. An integer is a decimal string, so that it keeps all 64 bits. Infinity is `1e999`.
      oneOf:
        - {type: object, required: [type], properties: {type: {const: 'null'}}}
        - type: object
          required: [type, value]
          properties: {type: {const: integer}, value: {type: string, pattern: '^-?[0-9]{1,19}$'}}
        - {type: object, required: [type, value], properties: {type: {const: float}, value: {type: number}}}
        - {type: object, required: [type, value], properties: {type: {const: text}, value: {type: string}}}
        - type: object
          required: [type, base64]
          properties: {type: {const: blob}, base64: {type: string, pattern: '^[A-Za-z0-9+/]*={0,2}$'}}
    SqlValue:
      description: >-
        A value as plain JSON, or with its type. `true` and `false` are 1 and 0. A reply uses the typed form only for
        a blob and for an integer beyond 53 bits.
      oneOf: [{type: [string, number, boolean, 'null']}, {$ref: '#/components/schemas/HranaValue'}]
    HranaSql:
      type: object
      description: An SQL text, or the id that `store_sql` gave it. Exactly one of them is required.
      properties: {sql: {type: [string, 'null']}, sql_id: {type: [integer, 'null'], format: int32}}
    HranaStatement:
      allOf:
        - $ref: '#/components/schemas/HranaSql'
        - type: object
          properties:
            args: {type: [array, 'null'], items: {$ref: '#/components/schemas/SqlValue'}}
            named_args:
              type: [array, 'null']
              items:
                type: object
                required: [name, value]
                properties:
                  name: {type: string, description: 'With or without its prefix, which is `:`, `@` or `$`.'}
                  value: {$ref: '#/components/schemas/SqlValue'}
            want_rows: {type: [boolean, 'null'], default: true}
    HranaBatch:
      type: object
      required: [steps]
      properties:
        steps:
          type: array
          items:
            type: object
            required: [stmt]
            properties:
              condition: {oneOf: [{type: 'null'}, {$ref: '#/components/schemas/HranaCondition'}]}
              stmt: {$ref: '#/components/schemas/HranaStatement'}
    HranaCondition:
      description: A step is skipped unless its condition holds. `error` also holds for a step that was skipped.
      oneOf:
        - type: object
          required: [type, step]
          properties: {type: {enum: [ok, error]}, step: {type: integer, minimum: 0, maximum: 4294967295}}
        - type: object
          required: [type, cond]
          properties: {type: {const: not}, cond: {$ref: '#/components/schemas/HranaCondition'}}
        - type: object
          required: [type, conds]
          properties:
            type: {enum: [and, or]}
            conds: {type: array, items: {$ref: '#/components/schemas/HranaCondition'}}
        - {type: object, required: [type], properties: {type: {const: is_autocommit}}}
    HranaPipeline:
      type: object
      required: [requests]
      properties:
        baton: {type: [string, 'null'], description: 'Continues a stream. Without it, the request opens a new one.'}
        requests:
          type: array
          description: All of them run in order, even if some fail.
          items: {$ref: '#/components/schemas/HranaRequest'}
    HranaRequest:
      oneOf:
        - type: object
          required: [type, stmt]
          properties: {type: {const: execute}, stmt: {$ref: '#/components/schemas/HranaStatement'}}
        - type: object
          required: [type, batch]
          properties: {type: {const: batch}, batch: {$ref: '#/components/schemas/HranaBatch'}}
        - description: '`sequence` runs a script and returns no rows. `describe` only prepares a statement.'
          allOf:
            - {type: object, required: [type], properties: {type: {enum: [sequence, describe]}}}
            - $ref: '#/components/schemas/HranaSql'
        - type: object
          required: [type, sql_id, sql]
          properties: {type: {const: store_sql}, sql_id: {type: integer, format: int32}, sql: {type: string}}
        - type: object
          required: [type, sql_id]
          properties: {type: {const: close_sql}, sql_id: {type: integer, format: int32}}
        - {type: object, required: [type], properties: {type: {enum: [close, get_autocommit]}}}
        - type: object
          description: Returns the next rows. It must be the only request, and the baton must be a `more_rows`.
          required: [type]
          properties: {type: {const: fetch_rows}}
    HranaPipelineReply:
      type: object
      required: [baton, base_url, results]
      properties:
        baton: {type: [string, 'null'], description: Continues the stream. It is `null` if the stream is closed.}
        base_url: {type: [string, 'null'], description: The URL for further requests on this stream.}
        results:
          type: array
          items:
            oneOf:
              - type: object
                required: [type, response]
                properties: {type: {const: ok}, response: {$ref: '#/components/schemas/HranaResponse'}}
              - type: object
                required: [type, error]
                properties: {type: {const: error}, error: {$ref: '#/components/schemas/HranaError'}}
        orion: {$ref: '#/components/schemas/HranaEnvelope'}
    HranaResponse:
      description: It has the type of its request. `fetch_rows` gets an `execute`.
      oneOf:
        - type: object
          required: [type, result]
          properties: {type: {const: execute}, result: {$ref: '#/components/schemas/HranaResult'}}
        - type: object
          required: [type, result]
          properties: {type: {const: batch}, result: {$ref: '#/components/schemas/HranaBatchResult'}}
        - type: object
          required: [type, result]
          properties: {type: {const: describe}, result: {$ref: '#/components/schemas/HranaDescription'}}
        - type: object
          required: [type, is_autocommit]
          properties: {type: {const: get_autocommit}, is_autocommit: {type: boolean}}
        - {type: object, required: [type], properties: {type: {enum: [close, sequence, store_sql, close_sql]}}}
    HranaResult:
      type: object
      required: [cols, rows, affected_row_count, last_insert_rowid, rows_read, rows_written, query_duration_ms]
      properties:
        cols: {type: array, items: {$ref: '#/components/schemas/HranaColumn'}}
        rows: {type: array, items: {type: array, items: {$ref: '#/components/schemas/HranaValue'}}}
        affected_row_count: {type: integer, minimum: 0}
        last_insert_rowid: {type: [string, 'null'], description: An integer as a decimal string.}
        replication_index: {type: 'null'}
        rows_read: {type: integer, minimum: 0}
        rows_written: {type: integer, minimum: 0}
        query_duration_ms: {type: number}
        more_rows: {type: string, description: More rows follow. This is the baton for `fetch_rows`.}
    HranaColumn:
      type: object
      required: [name, decltype]
      properties: {name: {type: [string, 'null']}, decltype: {type: [string, 'null']}}
    HranaBatchResult:
      type: object
      description: Each step has a result or an error, or neither if it was skipped.
      required: [step_results, step_errors]
      properties:
        step_results: {type: array, items: {oneOf: [{type: 'null'}, {$ref: '#/components/schemas/HranaResult'}]}}
        step_errors: {type: array, items: {oneOf: [{type: 'null'}, {$ref: '#/components/schemas/HranaError'}]}}
        replication_index: {type: 'null'}
    HranaDescription:
      type: object
      required: [params, cols, is_explain, is_readonly]
      properties:
        params: {type: array, items: {type: object, required: [name], properties: {name: {type: [string, 'null']}}}}
        cols: {type: array, items: {$ref: '#/components/schemas/HranaColumn'}}
        is_explain: {type: boolean}
        is_readonly: {type: boolean}
    HranaError:
      type: object
      required: [message, code]
      properties:
        message: {type: string}
        code: {type: string}
        extended_code: {type: string, description: "SQLite's extended code, such as `SQLITE_CONSTRAINT_UNIQUE`."}
    HranaEnvelope:
      type: object
      description: Orion's extension, which says which node has served the request and how fresh its data was.
      required: [node, read_policy]
      properties:
        node: {type: string}
        forwarded_from: {type: string, description: The node that has received the request from the client.}
        read_policy: {$ref: '#/components/schemas/ReadPolicy'}
        session_token: {type: string, description: The value for `x-orion-session-token` in a later read.}
        idempotency:
          type: object
          required: [key, request_hash, status, reused]
          properties:
            key: {type: string}
            request_hash: {type: string}
            status: {type: string, enum: [stored, stored_without_reply, not_stored]}
            reused: {type: boolean, description: Whether this is the stored reply to an earlier request.}
        freshness:
          type: object
          required: [applied, staleness_ms]
          properties:
            applied: {type: integer, format: int64, description: The version that the node had applied.}
            staleness_ms: {type: integer, format: int64, description: An upper bound on the age of the data.}

    BucketName: {type: string, pattern: '^[A-Za-z0-9][A-Za-z0-9._-]*$', maxLength: 128}
    BucketType: {type: string, enum: [lww, orswot, pn_counter], description: 'Registers, sets or counters.'}
    BucketTtl:
      type: [integer, 'null']
      description: A key expires this many seconds after its last change.
      minimum: 1
      maximum: 4294967295
    BucketConsistency:
      type: string
      description: The read policy `local`, `session`, `strong` or `revocation_safe`. The default is `consistent`.
      enum: [eventual, session, consistent, paranoid]
    BucketSettings:
      type: object
      description: The name and the type of an existing bucket cannot be changed.
      additionalProperties: false
      properties:
        name: {$ref: '#/components/schemas/BucketName'}
        type: {$ref: '#/components/schemas/BucketType'}
        ttl_seconds: {$ref: '#/components/schemas/BucketTtl'}
        consistency: {$ref: '#/components/schemas/BucketConsistency'}
        peers:
          type: [array, 'null']
          description: Replaces the databases to which changes are sent. `buckets.peer_urls` must allow their URLs.
          maxItems: 64
          items:
            oneOf:
              - {type: string, format: uri}
              - type: object
                required: [url]
                additionalProperties: false
                properties:
                  url: {type: string, format: uri}
                  token: {type: string, description: It must allow writes to the peer's database.}
                  ca: {type: string, description: The PEM certificates of a private CA.}
    Bucket:
      type: object
      required: [name, type, ttl_seconds, consistency, peers]
      properties:
        name: {$ref: '#/components/schemas/BucketName'}
        type: {$ref: '#/components/schemas/BucketType'}
        ttl_seconds: {$ref: '#/components/schemas/BucketTtl'}
        consistency: {$ref: '#/components/schemas/BucketConsistency'}
        peers:
          type: array
          items:
            type: object
            required: [url, backlog, last_error]
            properties:
              url: {type: string}
              backlog: {type: integer, minimum: 0, description: The keys that the peer has not acknowledged.}
              last_error: {type: [string, 'null']}
    BucketKey:
      type: object
      required: [key, value, expires_at_ms]
      properties:
        key: {type: string}
        value: {description: 'Any JSON for a register, an array for a set, and an integer for a counter.'}
        expires_at_ms: {type: [integer, 'null'], format: int64}
    BucketMessage:
      type: object
      description: The type and the TTL must be those of the receiving bucket. A message without keys is a heartbeat.
      required: [format, type, keys]
      additionalProperties: false
      properties:
        format: {type: integer, const: 1}
        type: {$ref: '#/components/schemas/BucketType'}
        ttl_seconds: {$ref: '#/components/schemas/BucketTtl'}
        keys:
          type: object
          maxProperties: 256
          additionalProperties: {type: object, description: 'The whole state of a key, in an internal format.'}

    NamedArguments: {type: object, additionalProperties: {$ref: '#/components/schemas/SqlValue'}}
    Statement:
      description: One `SELECT`, `INSERT`, `UPDATE` or `DELETE` in SQLite's dialect.
      oneOf:
        - {type: string}
        - type: object
          required: [sql]
          additionalProperties: false
          properties:
            sql: {type: string}
            args:
              description: Without them, the statement takes the arguments of the procedure's call.
              oneOf:
                - {type: array, items: {$ref: '#/components/schemas/SqlValue'}}
                - $ref: '#/components/schemas/NamedArguments'
            must_change:
              type: integer
              format: int64
              minimum: 0
              description: The statement fails with `ORION_UNEXPECTED_CHANGES` unless it changes this many rows.
    Statements: {type: array, minItems: 1, maxItems: 1000, items: {$ref: '#/components/schemas/Statement'}}
    StatementResults:
      type: array
      description: One result for each statement.
      items:
        type: object
        required: [columns, rows, changes]
        properties:
          columns: {type: array, items: {type: string}}
          rows: {type: array, items: {type: array, items: {$ref: '#/components/schemas/SqlValue'}}}
          changes: {type: integer, minimum: 0}

    ProcedureDefinition:
      type: object
      required: [statements]
      additionalProperties: false
      properties:
        statements: {$ref: '#/components/schemas/Statements'}
        exposed: {type: boolean, default: false, description: Whether a call-only token may call it.}
        claims:
          type: object
          description: The parameters that get a claim of the caller's token, each with the claim's name.
          additionalProperties: {type: string}
        description: {type: string, description: What an MCP client is told about it.}
    ExposedProcedure:
      type: object
      required: [name, parameters, read_only]
      properties:
        name: {type: string}
        description: {type: string}
        parameters: {type: array, items: {type: string}, description: The names of the arguments that a call needs.}
        read_only: {type: boolean}
    Procedure:
      type: object
      required: [name, definition]
      properties: {name: {type: string}, definition: {$ref: '#/components/schemas/ProcedureDefinition'}}
    ScheduleDefinition:
      oneOf:
        - type: object
          description: Runs a procedure at the times of a cron expression.
          required: [procedure, cron]
          additionalProperties: false
          properties:
            procedure: {type: string}
            args: {$ref: '#/components/schemas/NamedArguments'}
            cron: {type: string, description: 'Five fields, or six with the seconds first.'}
            time_zone: {type: string, default: UTC}
        - type: object
          description: Runs a procedure once. If the time has passed, it runs at once.
          required: [procedure, at]
          additionalProperties: false
          properties:
            procedure: {type: string}
            args: {$ref: '#/components/schemas/NamedArguments'}
            at: {type: string, description: 'A time with an offset, such as `2030-01-31T09:00:00Z`.'}
    Schedule:
      type: object
      required: [name, definition, state, error, due_ms, last_due_ms]
      properties:
        name: {type: string}
        definition: {$ref: '#/components/schemas/ScheduleDefinition'}
        state: {type: string, enum: [active, paused, done]}
        error: {type: [string, 'null'], description: Why the last run has failed.}
        due_ms: {type: [integer, 'null'], format: int64, description: 'The next time, in milliseconds since 1970.'}
        last_due_ms: {type: [integer, 'null'], format: int64}
    TtlDefinition:
      type: object
      description: A row is deleted `seconds` after the time in its column, if that is a plausible time in `format`.
      required: [column, seconds]
      additionalProperties: false
      properties:
        column: {type: string}
        seconds: {type: integer, minimum: 0, maximum: 4294967295}
        format: {type: string, enum: [text, seconds, milliseconds], default: text}
    Ttl:
      type: object
      required: [name, definition, state, error]
      properties:
        name: {type: string}
        definition: {$ref: '#/components/schemas/TtlDefinition'}
        state: {type: string, enum: [active, paused]}
        error: {type: [string, 'null'], description: Why the last deletion has failed.}
        kept_rows:
          type: [integer, 'null']
          description: The rows that stay because their time is not plausible. Only `GET` for one table counts them.
    WebhookDefinition:
      type: object
      required: [url]
      additionalProperties: false
      properties:
        url: {type: string, maxLength: 1024, description: The server's setting `webhooks.urls` must allow it.}
        tables: {type: array, items: {type: string}, description: The default is all tables.}
    Webhook:
      type: object
      required: [name, definition, state, error, position, backlog]
      properties:
        name: {type: string}
        definition: {$ref: '#/components/schemas/WebhookDefinition'}
        state: {type: string, enum: [active, paused, stopped]}
        error: {type: [string, 'null'], description: Why the last delivery has failed.}
        position: {type: [string, 'null'], description: How far the change feed is delivered.}
        backlog:
          type: [object, 'null']
          required: [entries, lag_ms]
          properties:
            entries: {type: integer, minimum: 0, description: About one for each statement that is not delivered.}
            lag_ms: {type: integer, format: int64, minimum: 0, description: The age of the first entry.}
        warning: {type: string, description: Names the entries of `tables` that the database lacks.}

    LockMode: {type: string, enum: [exclusive, shared]}
    LeaseTime:
      type: integer
      description: The lease ends after this many milliseconds.
      minimum: 100
      maximum: 86400000
      default: 30000
    LockHolder:
      type: object
      required: [owner, mode, token, expires_ms]
      properties:
        owner: {type: string}
        mode: {$ref: '#/components/schemas/LockMode'}
        token:
          type: integer
          format: int64
          description: The fencing token. An exclusive grant has a higher one than all earlier grants of its lock.
        expires_ms:
          type: [integer, 'null']
          format: int64
          description: The end, in milliseconds since 1970. It is `null` for an advisory lock of the PostgreSQL port.
    Lease:
      allOf:
        - $ref: '#/components/schemas/LockHolder'
        - type: object
          required: [id, name]
          properties:
            id: {type: string, format: uuid, description: It is needed to renew and to release the lease.}
            name: {type: string, description: The name of the lock.}

    SagaStep:
      type: object
      description: One transaction. If a later step fails, `compensation` undoes this one.
      required: [database, statements]
      additionalProperties: false
      properties:
        database: {$ref: '#/components/schemas/DatabaseName'}
        statements: {$ref: '#/components/schemas/Statements'}
        compensation: {type: array, items: {$ref: '#/components/schemas/Statement'}}
    Saga:
      type: object
      required: [id, state, applied_steps, cause, error, started_ms]
      properties:
        id: {type: string, description: The name in the path.}
        state: {type: string, enum: [running, compensating, completed, compensated, paused, abandoned]}
        applied_steps: {type: integer, minimum: 0, description: The steps that are applied and not compensated.}
        cause: {type: [string, 'null'], description: Why the saga compensates.}
        error: {type: [string, 'null'], description: Why the saga cannot go on at the moment.}
        started_ms: {type: integer, format: int64}
    TransactionPart:
      type: object
      required: [database, statements]
      additionalProperties: false
      properties:
        database: {$ref: '#/components/schemas/DatabaseName'}
        statements: {$ref: '#/components/schemas/Statements'}
