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
        r#"# Configuration of `orion server`. Every key is optional; the values here are the defaults.
# Unknown keys are refused. A size in bytes may have a unit, such as 1GiB or 500MB.

# Log, snapshots and temporary files of this process alone. One process a directory.
data_dir: {data_dir}

# Address of SQL, admin API, /metrics, /livez and /readyz.
listen: {listen}

# What clients are told to connect to, if not the address above.
# public_url: http://orion.example.com

# Database of requests that name none; made at the start. "" for none.
default_database: {database}

# The group that this node makes at its first start, or joins.
group: {group}
# Others, each with a log and a leader of its own: `orion db create <name> --group <group>` makes databases there.
more_groups: []

# Where this node runs. The views placement_nodes and database_placement show it.
# topology: {{cloud: aws, region: eu-central-1, zone: eu-central-1a}}

# Scripts that databases begin with (source.sqlDump.url of a Database that `orion apply` takes) are read below these URLs only:
# whoever may apply a manifest could have this server ask whatever it reaches.
source_urls: []

# The data's lasting home: file://, s3://bucket/prefix, gs://bucket/prefix, az://container/prefix
# or memory:// (everything is lost at the end).
object_store:
  # url: file:///var/lib/orion/objects   # without it: `objects` in the data directory
  # endpoint: http://127.0.0.1:9000      # another server than the provider's own, without the bucket
  # region: eu-central-1
  path_style: false                      # S3: the bucket in the path, as most other servers want it
  allow_http: false                      # speak without TLS to an http:// endpoint
  # ca_bundle: /etc/orion/ca.pem         # more certificates to trust
  # credentials_dir: /var/run/secrets/s3 # files named like AWS_ACCESS_KEY_ID; without it: the environment
  attempts: {attempts}                            # after the first
  attempt_timeout_ms: {attempt_ms}
  total_timeout_ms: {total_ms}

# Pages kept in memory, of all databases.
page_cache_bytes: {page_cache}

# Pages of a remote object store that memory has no room for, on the disk of data_dir, as far as 3 GiB of that stay free. A
# hundredth of it is taken of memory. 0 for none.
disk_cache_bytes: {disk_cache}

# A cold database of up to half of this is read whole from a remote object store; so much in five seconds. 0 for a slow link.
prefetch_bytes: {prefetch}

# Of a database that was created without limits of its own.
limits:
  size_bytes: {size}
  transaction_bytes: {transaction}           # changed pages of one transaction
  statement_time_ms: {statement_ms}                # of all statements of one request together
  result_bytes: {result}
  streams: {streams}                           # with an open transaction, temporary tables or the like
  databases: {databases}                     # of a group; a further one is refused. Read again every few seconds
  cpu_percent: {cpu_percent}   # of the node's cores, while other databases are active; 0 for no quota
  # Of the whole node:
  background_io_bytes_per_second: {background_io}   # snapshots, log preallocation and a file:// store; 0 for no limit
  stuck_threads: {stuck_threads}   # /livez fails when stuck statements hold more threads than this; 0 for never
  streams_total: {streams_total}
  body_bytes_total: {bodies}            # requests that arrive or run; past it larger ones wait, then ORION_OVERLOADED
  reply_bytes_total: {replies}           # results that are made, or not yet read by their clients; likewise
  heap_bytes_total: {heap}           # memory of SQLite for large statements, by default at most a quarter of all; a database has at most half of it
  # connections_max: {connections}               # without it: {connections}, or as many as `ulimit -Hn` has room for

# How clients connect, and what they may take their time for: past that a connection is closed.
http:
  # tls:                                 # serve https:// in place of http://; read again while the node runs
  #   certificate: /etc/orion/tls.crt    # PEM, with the certificates between it and its authority
  #   key: /etc/orion/tls.key
  # base_url: http://node1.example.com:8091   # where clients reach this node alone: its streams go straight there.
  #                                             Without it other nodes pass them on
  idle_timeout_ms: {http_idle_ms}                # without a request
  head_timeout_ms: {head_ms}                 # from the first byte of a request's head to the last
  stall_timeout_ms: {stall_ms}                # without a byte, while a body is sent or a reply is read
  bytes_per_second_min: {rate}           # and so fast on the whole

transactions:
  idle_timeout_ms: {idle_ms}                  # an open transaction waits so long for its next request
  total_timeout_ms: {open_ms}
  commit_deadline_ms: {commit_ms}               # for the writer's turn (TRANSACTION_BUSY), then for the commit (ORION_COMMIT_UNKNOWN)

# When committed pages go to the object store. Each time costs requests; what has not gone is in the log.
materialize:
  flush_bytes: {flush}                   # of one database, at which it is due
  age_seconds: {age}                       # of its oldest commit, at which it is due
  database_overlay_bytes: {overlay}       # at which its writes wait
  node_overlay_bytes: {node_overlay}          # of all, at which writes wait; from 3/4 on the largest are due
  snapshot_log_bytes: {snapshot}           # of log, after which there is a local snapshot; four times as many at most
  dropped_retention_seconds: {retention}      # a dropped database's objects are purged after that

# The log in the object store: with it `orion recover` brings a group back that lost all disks.
archive:
  enabled: true
  interval_ms: {archive_ms}                      # about what is lost then
  log_bytes_max: {archive_log}              # of log, kept while the object store is away; past it the archive has a gap
  retention_hours: {archive_hours}

# Who may do what. Without keys and tokens everybody may do everything. Keys and tokens are read again every few seconds.
auth:
  # public_keys: []                      # PEM or base64, as `orion token keys` makes them; an empty list lets nobody in
  # public_key_files: []                 # paths of such files; a file may have several PEM blocks
  # audience: []                         # accepted values of a token's `aud`; a token with another one is refused
  metrics_public: true                   # /metrics asks for no token; false: for an admin's
  # tokens: []                           # - {{token: …, access: ro or rw, admin: true or false}}

# One of several nodes that replicate a group. Without `listen` the node is alone in its group. All nodes of a group have the
# same object store, and the same `group`; they may start in any order.
cluster:
  # listen: 0.0.0.0:8092                 # for the other nodes: no one else needs to reach it
  # advertise: node1.example.com:8092    # where they reach this node; without it: the address above
  # peers: [node2.example.com:8092, node3.example.com:8092]
  role: voter                            # voter, or read_replica: it does not vote, and serves reads
  # tls:                                 # certificates for `orion-peer`, of one authority; read again while the node runs
  #   authority: /etc/orion/peers/ca.pem
  #   certificate: /etc/orion/peers/node.pem
  #   key: /etc/orion/peers/node-key.pem
  # peer_timeout_ms: 500                 # for the answer to a probe; 3000 at both ends where members are 100 ms and more apart
  # insecure: true                       # without certificates: whoever reaches `listen` is taken for a node of the group

# A new release writes formats that an older one cannot read only when all nodes of the group run it; with `manual` only after
# `orion db groups set-format-level` too: until then the older release can be started again.
upgrade:
  finalize: automatic                    # or manual

# On standard error. `filter` as of RUST_LOG, `format` text or json.
log:
  filter: {filter}
  format: text
"#,
        data_dir = defaults::DATA_DIR,
        listen = defaults::LISTEN,
        database = defaults::DATABASE,
        group = defaults::GROUP,
        attempts = retry.attempts,
        attempt_ms = retry.attempt.as_millis(),
        total_ms = retry.total.as_millis(),
        page_cache = defaults::node().page_cache_bytes,
        disk_cache = defaults::DISK_CACHE_BYTES,
        prefetch = defaults::PREFETCH_BYTES,
        size = limits.size_bytes,
        transaction = limits.transaction_bytes,
        statement_ms = limits.statement_time.as_millis(),
        result = limits.result_bytes,
        streams = limits.streams,
        databases = limits.databases,
        cpu_percent = limits.cpu_percent,
        background_io = limits.background_io_bytes_per_second,
        stuck_threads = limits.stuck_threads,
        connections = orion_http::http::connections::Limits::default().most,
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
