//! The YAML that `orion init-config` prints: every key with its default and its meaning.
//!
//! The reference manual is generated from this text. Comments stand on their own lines above their keys, and
//! are at most 100 columns wide. A line of the form `# key: value` is an example, which a test uncomments and
//! parses. So a sentence must not begin with a single word and a colon.

use super::defaults;
use orion_storage::store;

/// Returns a commented configuration file with the default of every key.
pub fn template() -> String {
    let limits = defaults::limits();
    let http = defaults::http();
    let transactions = defaults::transactions();
    let materialize = defaults::materialize();
    let archive = orion_group::archive::Options::default();
    let retry = store::Retry::default();
    format!(
        r#"# Configuration of `orion server`. Every key is optional, and unknown keys are rejected.
# The values shown are the defaults, except for auth.require_scope and postgres.dialect.
# Keys that are commented out show examples.
# A size in bytes may have a unit, such as 1GiB or 500MB.
# Changes need a restart, unless a comment says that the key is reloaded.

# The directory for this node's log, snapshots, caches and temporary files.
# Only one process may use a directory.
data_dir: {data_dir}

# The address and port for SQL requests, the admin API, /metrics, /livez and /readyz.
listen: {listen}

# The URL that is advertised to clients, if it differs from the listen address.
# public_url: http://orion.example.com

# The database for requests that name none. It is created at startup. Use "" for none.
default_database: {database}

# The node's home group, which it creates or joins at its first start.
# New databases are created in this group by default.
group: {group}

# Further groups that this node creates or joins. Each has its own log and leader.
# Create databases in them with `orion db create <name> --group <group>`.
more_groups: []

# Where this node runs. The views placement_nodes and database_placement show these labels.
# topology: {{cloud: aws, region: eu-central-1, zone: eu-central-1a}}

# The URL prefixes from which the server may download a database's initial SQL script
# (source.sqlDump.url in a Database manifest). All other URLs are rejected. Otherwise anyone who
# can apply a manifest could make the server send requests to any host that it reaches.
source_urls: []

# Rules of the form {{prefix: tenant-, template: base}}. The first request for a missing name that
# starts with the prefix creates the database from the template, if its token is for that name.
templates: []

# The object store that holds the databases and the log archive.
object_store:
  # The location, as file:///path, s3://bucket/prefix, gs://bucket/prefix or az://container/prefix.
  # With memory:// all data is lost when the server stops.
  # The default is the directory `objects` in data_dir.
  # url: file:///var/lib/orion/objects

  # The URL of a compatible server to use instead of the cloud provider's, without the bucket.
  # endpoint: http://127.0.0.1:9000

  # The region of the bucket.
  # region: eu-central-1

  # Put the S3 bucket in the path instead of the host name. Most S3-compatible servers need this.
  path_style: false

  # Allow an http:// endpoint, which has no TLS.
  allow_http: false

  # Additional CA certificates to trust (PEM).
  # ca_bundle: /etc/orion/ca.pem

  # A directory with one file for each credential, named like the environment variable (such as
  # AWS_ACCESS_KEY_ID). By default the credentials come from the environment.
  # credentials_dir: /var/run/secrets/s3

  # S3's server-side encryption to request for each object: s3 (SSE-S3) or kms (SSE-KMS). By default the
  # bucket's own setting applies.
  # sse: kms

  # The key for `sse: kms`. The default is the account's key for S3.
  # sse_kms_key_id: alias/orion

  # How many times a failed request is retried after the first attempt.
  attempts: {attempts}

  # The timeout of one attempt.
  attempt_timeout_ms: {attempt_ms}

  # The timeout of a request with all of its retries. At least attempt_timeout_ms.
  total_timeout_ms: {total_ms}

# A third object store, which decides an automatic failover between two roots. It has the keys of
# object_store. Give the source and its standby the same witness, in a bucket that neither of them uses.
# witness: {{url: 'gs://orion-witness/prod'}}

# The size of the in-memory page cache, which all databases share. At least 1MiB.
# The default is an eighth of the memory of the machine or container, between 32MiB and 8GiB.
# page_cache_bytes: 1GiB

# The size of the cache in data_dir for pages of the object store. It survives restarts.
# The cache leaves 3 GiB of the disk free, and needs about 2% of its size in memory.
# Use 0 to disable it.
disk_cache_bytes: {disk_cache}

# How many bytes may be prefetched from a remote object store every five seconds. A cold database of
# up to half this size is read in full. Use 0 to disable prefetching, as on a slow link.
prefetch_bytes: {prefetch}

# Resource limits. The first six are defaults for each database, and `orion db set-limits`
# overrides them.
limits:
  # The maximum size of a database. At least 64KiB.
  size_bytes: {size}

  # The maximum size of the pages that one transaction changes. At least 64KiB.
  transaction_bytes: {transaction}

  # The maximum time for all statements of one request together.
  statement_time_ms: {statement_ms}

  # The longest time that one request can ask for. Use 0 for twenty times its usual limit.
  statement_time_max_ms: 0

  # The maximum size of the results of one request. At least 4KiB. Cursors, the PostgreSQL port,
  # the shell and the console put a larger result in a temporary file.
  result_bytes: {result}

  # The maximum number of streams of a database that hold state, such as an open transaction or
  # temporary tables.
  streams: {streams}

  # A transaction that changes more than this is written to the object store, and not to the Raft
  # log. From 64KiB to 256MiB.
  large_transaction_bytes: {large_transaction}

  # The node's disk space for sorts, large transactions and large results. One database may use at
  # most half of it. With 0, they may use the free space of the disk, except for a reserve.
  temp_bytes_total: {temp}

  # The maximum number of databases in a group. Reloaded every few seconds.
  databases: {databases}

  # The percentage of the node's cores that one database may use while other databases are active.
  # Use 0 for no quota.
  cpu_percent: {cpu_percent}

  # The node's maximum rate of background writes to local disks, which are snapshots, log
  # preallocation and a file:// object store. At least 1MiB, or 0 for no limit.
  background_io_bytes_per_second: {background_io}

  # /livez fails when statements that cannot be interrupted hold more threads than this.
  # Use 0 to disable the check.
  stuck_threads: {stuck_threads}

  # The maximum number of streams that hold state, over all databases of the node.
  streams_total: {streams_total}

  # The node's memory for request bodies that are being received or processed. When it is used up,
  # large requests wait and then fail with ORION_OVERLOADED.
  body_bytes_total: {bodies}

  # The node's memory for results that are being built or that clients have not read yet. When it is
  # used up, large results wait and then fail with ORION_OVERLOADED. At least result_bytes.
  reply_bytes_total: {replies}

  # The node's memory for SQLite to run large statements. One database may use at most half of it.
  # The default is at most a quarter of the memory of the machine or container. At least 64MiB.
  heap_bytes_total: {heap}

  # The maximum number of client connections. The default is {connections}, or fewer if the hard limit on
  # file descriptors (`ulimit -Hn`) does not allow that many.
  # connections_max: {connections}

# Client connections. The server closes a connection that exceeds one of the timeouts.
http:
  # Serve HTTPS instead of HTTP. Both files are PEM, and are reloaded while the node runs.
  # The certificate file also holds the intermediate certificates.
  # `public` is a second certificate, for clients that ask for a name which only it covers.
  # With `optional`, each port also accepts plain connections, while clients change over to TLS.
  # tls:
  #   certificate: /etc/orion/tls.crt
  #   key: /etc/orion/tls.key
  #   public: {{certificate: /etc/orion/public.crt, key: /etc/orion/public.key}}
  #   optional: false

  # The URL at which clients reach this particular node. Clients then send the requests of a stream
  # directly to it. Without this key, other nodes forward them.
  # base_url: http://node1.example.com:8091

  # How long a connection may stay open without a request.
  idle_timeout_ms: {http_idle_ms}

  # How long a client may take from the first to the last byte of a request's headers.
  head_timeout_ms: {head_ms}

  # How long a client may make no progress while it sends a body or reads a reply.
  stall_timeout_ms: {stall_ms}

  # The minimum average rate at which a client must send a body or read a reply.
  bytes_per_second_min: {rate}

# Timeouts of transactions and commits.
transactions:
  # How long an open transaction waits for its next request before it is rolled back.
  idle_timeout_ms: {idle_ms}

  # How long a transaction may stay open before it is rolled back. At least idle_timeout_ms.
  total_timeout_ms: {open_ms}

  # How long a write waits for the database's write lock before it fails with TRANSACTION_BUSY,
  # and then for its commit before it fails with ORION_COMMIT_UNKNOWN.
  commit_deadline_ms: {commit_ms}

# When committed pages are materialized, that is, written to the object store. Until then they are
# durable in the log and are served from the database's overlay. Each flush costs requests.
materialize:
  # Flush a database when its overlay reaches this size. At least 4KiB.
  flush_bytes: {flush}

  # Flush a database when the oldest commit in its overlay reaches this age. If this is not set,
  # the age is {age} seconds, and grows to six hours for small changes that the log archive has.
  # age_seconds: {age}

  # Databases of up to this size are stored together in packs, which saves requests. With 0, each
  # database has objects of its own. At most 1MiB.
  pack_bytes: 1048576

  # Writes to a database wait while its overlay has this size. At least 1MiB and flush_bytes.
  database_overlay_bytes: {overlay}

  # Writes wait while all overlays of the node together have this size. From three quarters of it,
  # the largest overlays are flushed. At least database_overlay_bytes.
  node_overlay_bytes: {node_overlay}

  # Take a local snapshot after this many bytes of log, so that older entries can be purged.
  # While the overlays are large, the interval grows to at most four times this size.
  snapshot_log_bytes: {snapshot}

  # How long `orion db undrop` can bring back a dropped database. Its objects are then purged.
  dropped_retention_seconds: {retention}

# The log archive, a copy of the log in the object store. `orion recover` needs it to restore a
# group that has lost all of its disks, and `orion db restore` needs it to reach an earlier time.
archive:
  # Whether the log is archived.
  enabled: true

  # How often new log entries are archived. A recovery loses about this much of the latest writes.
  interval_ms: {archive_ms}

  # How much unarchived log is kept while the object store is unavailable. Beyond this size the log
  # is purged anyway, which leaves a gap in the archive. At least 1MiB.
  log_bytes_max: {archive_log}

  # How far back a database can be restored. At least 1. The archive and the checkpoints that a
  # restore needs are kept up to a day longer, or up to an hour longer if this is at most 24.
  retention_hours: {archive_hours}

# Authentication. If none of public_keys, public_key_files, jwks and tokens is set, every request
# is allowed. If one of them is set, even to an empty list, requests need a valid token.
# Keys and tokens are reloaded every few seconds.
auth:
  # The public keys that verify signed tokens, as PEM or base64. `orion token keys` creates a pair.
  # public_keys: []

  # The paths of files with public keys. A file may hold several PEM blocks.
  # public_key_files: []

  # The private key with which the server signs tokens for databases, the same on every node. It must
  # not be one of the keys above. Its tokens never allow the admin API. Without it, the server signs none.
  # signing_key_file: /etc/orion/server.key

  # Identity providers whose tokens are accepted. Each entry has the keys issuer, url, audience and
  # database_claim, and may have database_prefix, access_claim, permissions_claim and admin_claim.
  # With call_only, its tokens may only call exposed procedures, and database can replace database_claim.
  # jwks: []

  # The accepted values of a token's `aud` claim. A token with another value is rejected.
  # audience: []

  # Reject a token that names no database, unless it is an admin token. That includes static tokens
  # without `admin`. Without this key it is off. It has no effect while every request is allowed.
  require_scope: true

  # Whether /metrics is served without a token. If false, it needs an admin token.
  metrics_public: true

  # Static tokens for all databases, each of at least 16 printable ASCII characters. An entry has
  # the form {{token: <text>, access: ro or rw, admin: true or false}}. The defaults are rw and false.
  # tokens: []

# Replication between several nodes. Without `listen` in this section the node runs alone.
# All nodes of a group need the same object store and the same `group`. They may start in any order.
cluster:
  # The address and port for traffic between nodes. Only the other nodes need to reach it.
  # listen: 0.0.0.0:8092

  # The host and port at which the other nodes reach this one. The default is the address above.
  # It is required if that address is 0.0.0.0 or [::].
  # advertise: node1.example.com:8092

  # The addresses of the other nodes, as host and port. The list may include this node, spelled as above.
  # A new group serves once a majority of them and this node votes. Read replicas that have joined do not count.
  # peers: [node2.example.com:8092, node3.example.com:8092]

  # Either voter or read_replica. A read replica serves reads, but does not vote or lead.
  role: voter

  # Mutual TLS between the nodes. Every node needs a certificate for the name `orion-peer` from the
  # same CA. The files are PEM, and are reloaded while the node runs.
  # tls:
  #   authority: /etc/orion/peers/ca.pem
  #   certificate: /etc/orion/peers/node.pem
  #   key: /etc/orion/peers/node-key.pem

  # How long a node waits for a peer to respond to a probe, from 100 to 5000. The default is 500.
  # Set 3000 on both sides if members are 100 ms or more apart.
  # peer_timeout_ms: 500

  # Allow a non-loopback `listen` address without TLS. Anyone who can reach that address is then
  # trusted as a node of the group, and can read and write all data. The default is false.
  # insecure: true

# Upgrades to a release that writes newer data formats.
upgrade:
  # With `automatic`, a group switches to the new formats as soon as all of its nodes run the new
  # release. With `manual`, it also waits for `orion group set-format-level`.
  # You can go back to the older release only before the switch.
  finalize: automatic

# Query insights, which are statistics about the statements of each database.
insights:
  # The fraction of statements that query insights record, from 0 to 1. Use 0 to disable them.
  sample_rate: 0

# Groups of one object-store root that name the same fleet serve each other's databases.
fleet:
  # The name of the fleet. Without one, the server's groups are in none.
  # name: main
  # The URL at which other groups reach this group. The default is http.base_url, or else the listen address.
  # url: http://group1.example.com:8091
  # A file with additional CA certificates to trust for other groups. It is reloaded while the server runs.
  # ca: /etc/orion/ca.pem
  # What the groups do with the rebalancer's plan: off, plan (only show it) or auto (carry it out). It is reloaded
  # while the server runs. The Kubernetes operator sets `operator`, and then starts the moves itself.
  rebalance: plan
  # The size of a group's databases at which the placer and the forecast take it for full. It refuses
  # no write. It is reloaded while the server runs.
  # capacity_bytes: 500GiB
  # Where a drain moves the databases of a group with standby targets, which is standbys (to those
  # targets) or fleet (to all groups of its region). It is reloaded while the server runs.
  drain_to: standbys
  # The time between two reports of a group. Load is averaged over 30 of them. Give all groups the same value.
  interval_ms: 10000

# PostgreSQL's wire protocol, for its drivers and tools.
postgres:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:5432
  # What the SQL on this port means: postgres or sqlite. Without this key it is sqlite.
  dialect: postgres

# MySQL's wire protocol, with MySQL's dialect.
mysql:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:3306

# Redis's protocol. Its data is stored in tables of the selected database.
redis:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:6379

# Cypher over Neo4j's Bolt protocol. The images have this wing, and the default build has not.
bolt:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:7687

# CQL over Cassandra's protocol. The images have this wing, and the default build has not.
cql:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:9042

# AQL over ArangoDB's HTTP API. The images have this wing, and the default build has not.
aql:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:8529

# SQL and the change feed over gRPC.
grpc:
  # The address to listen on. Without one, the protocol is off. Tokens and TLS apply as for HTTP.
  # listen: 127.0.0.1:50051

# Registers, sets and counters over HTTP, which can converge with those of other databases.
buckets:
  # The URL prefixes under which a bucket may have peers, such as https://eu.example.com. Every
  # client that may write to a database can make the server send requests there.
  peer_urls: []

# Webhooks, which send a database's changes to a URL.
webhooks:
  # The URL prefixes under which a webhook may lie, such as https://app.example.com/hooks. Every
  # client that may write to a database can make the server send requests there.
  urls: []

# Requests to identity providers and to the receivers of webhooks. They heed the environment
# variables HTTPS_PROXY, HTTP_PROXY, ALL_PROXY and NO_PROXY.
outbound:
  # A PEM file with CA certificates to trust in addition to the system's.
  # ca_file: /etc/orion/private-ca.crt

  # The same certificates as text, instead of a file.
  # ca_bundle: ""

# The Model Context Protocol endpoint of each database, for AI assistants.
mcp:
  # Whether /{{database}}/mcp offers a tool that writes. It needs a token that may write.
  allow_writes: false

# The server's log messages, which go to standard error.
log:
  # Which messages are logged, in the syntax of RUST_LOG.
  filter: {filter}

  # Either text, or json for one JSON object on each line.
  format: text

# OpenTelemetry traces of requests. They are off unless an endpoint is set.
traces:
  # The URL of a collector that accepts OTLP over HTTP. Headers for it, such as an API key, come from
  # the environment variable OTEL_EXPORTER_OTLP_HEADERS.
  # endpoint: http://127.0.0.1:4318

  # The fraction of requests that are traced, from 0 to 1. A request with a `traceparent` header
  # follows the decision in that header instead.
  sample_rate: 1

# Encryption at rest. It is off by default, and a group cannot turn it off again.
encryption:
  # A file with the root key, as `openssl rand -base64 32` prints it. During a rotation the new key is on
  # the first line, and the old one below it. Changes of the file need no restart. Without the key, no data
  # can be read.
  # key_file: /etc/orion/root.key

# The audit log, with one JSON line for each admin action and each refused token.
audit:
  # Either stdout or the path of a file, which may be rotated at any time. The default is no log.
  # output: /var/log/orion/audit.jsonl

  # Whether each statement that writes gets a line too, with its tables and without its values.
  writes: false
"#,
        data_dir = defaults::DATA_DIR,
        listen = defaults::LISTEN,
        database = defaults::DATABASE,
        group = defaults::GROUP,
        attempts = retry.attempts,
        attempt_ms = retry.attempt.as_millis(),
        total_ms = retry.total.as_millis(),
        disk_cache = defaults::DISK_CACHE_BYTES,
        prefetch = defaults::PREFETCH_BYTES,
        size = limits.size_bytes,
        transaction = limits.transaction_bytes,
        statement_ms = limits.statement_time.as_millis(),
        large_transaction = limits.large_transaction_bytes,
        temp = limits.temp_bytes_total,
        result = limits.result_bytes,
        streams = limits.streams,
        databases = limits.databases,
        cpu_percent = limits.cpu_percent,
        background_io = limits.background_io_bytes_per_second,
        stuck_threads = limits.stuck_threads,
        connections = orion_listener::connections::Limits::default().most,
        streams_total = http.streams_total,
        replies = http.reply_bytes_total,
        heap = limits.heap_bytes_total,
        bodies = http.body_bytes_total,
        http_idle_ms = http.idle.as_millis(),
        head_ms = http.head.as_millis(),
        stall_ms = http.pace.stall.as_millis(),
        rate = http.pace.bytes_per_second,
        idle_ms = transactions.idle.as_millis(),
        open_ms = transactions.total.as_millis(),
        commit_ms = transactions.commit_deadline.as_millis(),
        snapshot = materialize.snapshot_log_bytes,
        flush = materialize.flush_bytes,
        overlay = materialize.database_overlay_bytes,
        node_overlay = materialize.node_overlay_bytes,
        age = materialize.age.as_secs(),
        retention = materialize.dropped_retention.as_secs(),
        archive_ms = archive.interval.as_millis(),
        archive_log = archive.log_bytes_max,
        archive_hours = archive.retention.as_secs() / 3600,
        filter = defaults::LOG_FILTER,
    )
}
