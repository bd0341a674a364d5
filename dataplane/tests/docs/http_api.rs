//! The reference page of the HTTP API.
//!
//! Admin routes come from the OpenAPI document and error codes from their definitions. The other routes and
//! the
//! headers are described here, and the test fails if the source has one that is missing.

use orion::http::HttpError;
use orion_api::Code;
use orion_testkit::reference::{at_root, check, read, table};
use serde_json::Value;

const ROUTES: [[&str; 3]; 27] = [
    [
        "GET",
        "/",
        "Opens a [WebSocket](../use/clients.md#websocket), if the request asks for the upgrade.",
    ],
    ["POST", "/v1/execute", "Runs one statement, as in Hrana 1."],
    ["POST", "/v1/batch", "Runs one batch, as in Hrana 1."],
    ["POST", "/v2/pipeline", "Runs a Hrana 2 pipeline, in JSON."],
    ["POST", "/v3/pipeline", "Runs a Hrana 3 pipeline, in JSON."],
    [
        "POST",
        "/v3/cursor",
        "Runs a Hrana 3 batch, and returns one JSON line for each row.",
    ],
    [
        "POST",
        "/v3-protobuf/pipeline",
        "Runs a Hrana 3 pipeline, in Protobuf.",
    ],
    [
        "POST",
        "/v3-protobuf/cursor",
        "Runs a Hrana 3 batch, and returns one Protobuf message for each row.",
    ],
    [
        "GET",
        "/info",
        "Returns the generation for a new [embedded replica](../use/embedded-replicas.md).",
    ],
    [
        "GET",
        "/export/{generation}",
        "Returns the file that an embedded replica starts with.",
    ],
    [
        "GET",
        "/sync/{generation}/{start}/{end}",
        "Returns the pages that have changed for an embedded replica.",
    ],
    [
        "POST",
        "/sync/{generation}/{start}/{end}/{baton}",
        "Returns 400, because offline writes are not supported.",
    ],
    [
        "POST",
        "/pull-updates",
        "Returns pages to a client of [Turso Sync](../use/sync.md).",
    ],
    [
        "POST",
        "/",
        "Runs a batch of the legacy form `{\"statements\": [...]}` as one transaction.",
    ],
    [
        "GET",
        "/dump",
        "Returns the database as SQL text. Each `table` parameter is a LIKE pattern.",
    ],
    [
        "GET",
        "/v1",
        "Returns 200. Clients use it to detect the protocol version.",
    ],
    [
        "GET",
        "/v2",
        "Returns 200. Clients use it to detect the protocol version.",
    ],
    [
        "GET",
        "/v3",
        "Returns 200. Clients use it to detect the protocol version.",
    ],
    [
        "GET",
        "/v3-protobuf",
        "Returns 200. Clients use it to detect the protocol version.",
    ],
    [
        "GET",
        "/changes",
        "Streams the [change feed](../use/change-feed.md). It needs the database's name in the path.",
    ],
    [
        "GET",
        "/insights",
        "Returns [query insights](../use/insights.md). It needs the database's name in the path.",
    ],
    [
        "GET",
        "/insights/node",
        "For nodes only: returns this node's part of the query insights.",
    ],
    [
        "POST",
        "/mcp",
        "Serves [MCP](../use/mcp.md). It needs the database's name in the path.",
    ],
    ["GET", "/health", "Returns 200 while the process runs."],
    [
        "GET",
        "/livez",
        "Returns 200, or 503 if stuck statements hold too many threads.",
    ],
    [
        "GET",
        "/readyz",
        "Returns 200 if the node can serve, or 503 with the reason.",
    ],
    [
        "GET",
        "/version",
        "Returns the release, the node id and the [wings](../start/install.md#a-smaller-build) of the build.",
    ],
];

const BUCKET_ROUTES: [[&str; 3]; 13] = [
    ["GET", "/buckets", "Lists the buckets."],
    ["POST", "/buckets", "Creates a bucket."],
    [
        "GET",
        "/buckets/{bucket}",
        "Returns a bucket's settings and the status of its peers.",
    ],
    [
        "PATCH",
        "/buckets/{bucket}",
        "Changes a bucket's TTL, consistency or peers.",
    ],
    [
        "DELETE",
        "/buckets/{bucket}",
        "Deletes a bucket and its keys in this database.",
    ],
    [
        "POST",
        "/buckets/{bucket}/merge",
        "For peers only: merges the states of keys.",
    ],
    ["GET", "/bucket/{bucket}/{key}", "Returns a key's value."],
    ["PUT", "/bucket/{bucket}/{key}", "Sets a register."],
    ["DELETE", "/bucket/{bucket}/{key}", "Deletes a key."],
    ["POST", "/bucket/{bucket}/{key}/add", "Adds an element to a set."],
    [
        "POST",
        "/bucket/{bucket}/{key}/remove",
        "Removes an element from a set.",
    ],
    ["POST", "/bucket/{bucket}/{key}/increment", "Adds to a counter."],
    [
        "POST",
        "/bucket/{bucket}/{key}/decrement",
        "Subtracts from a counter.",
    ],
];

/// Each line has the methods, the path and the meaning.
const ACTION_ROUTES: &str = "\
GET, POST | /{database}/live | Streams a [live query](../use/live.md#live-queries).
GET | /{database}/{kind} | Lists the `procedures`, `schedules`, `ttl` or `webhooks`.
GET, PUT, DELETE | /{database}/{kind}/{name} | Returns, [defines](../use/procedures.md#definitions) or deletes one of them.
POST | /{database}/procedures/{name} | Runs a [procedure](../use/procedures.md).
GET | /{database}/exposed | Lists the [exposed procedures](../use/call-only-tokens.md) that the token may call.
POST | /{database}/{kind}/{name}/pause | Pauses a schedule, a time to live or a webhook.
POST | /{database}/{kind}/{name}/resume | Resumes it.
GET | /{database}/webhooks/{name}/secret | Returns the key of a [webhook's](../use/live.md#webhooks) signatures to an admin.
GET, POST | /{database}/locks/{name} | Lists the holders of a [lock](../use/across-databases.md#locks), or takes it.
PUT, DELETE | /{database}/locks/{name}/{id} | Renews or releases a lease.
POST | /v1/transaction | Runs a [transaction across databases](../use/across-databases.md#transactions).
GET | /{database}/sagas | Lists the [sagas](../use/across-databases.md#sagas) that are unfinished or abandoned.
GET, PUT, DELETE | /{database}/sagas/{name} | Returns, starts or deletes a saga.";

const HEADERS: [[&str; 2]; 16] = [
    [
        "authorization",
        "`Bearer <token>`, if the server requires [tokens](../operate/tokens.md).",
    ],
    [
        "x-namespace",
        "The name of the database. It takes precedence over the path.",
    ],
    [
        "x-namespace-bin",
        "The name in base64. It takes precedence over `x-namespace`.",
    ],
    [
        "x-orion-read-policy",
        "`strong`, `revocation_safe`, `session`, `bounded_staleness` or `local`. See [consistency](../concepts/consistency.md).",
    ],
    [
        "x-orion-session-token",
        "A token from an earlier reply. The read sees at least that state.",
    ],
    [
        "x-orion-min-applied-index",
        "The read waits until the node has applied this version of the database.",
    ],
    [
        "x-orion-max-staleness-ms",
        "The bound of the policy `bounded_staleness`.",
    ],
    [
        "x-orion-read-timeout-ms",
        "How long a read waits for recent enough data. The default is 1,000 and the maximum 60,000.",
    ],
    [
        "x-orion-statement-time-ms",
        "[More time](../operate/resource-limits.md#long-statements) for the request's statements: a number, or `unlimited`.",
    ],
    [
        "x-orion-admin-authorization",
        "`Bearer <admin token>`. It makes `unlimited` valid for a request that runs with another token.",
    ],
    [
        "x-orion-more-rows",
        "With `true`, a JSON pipeline can return a [large result](../operate/resource-limits.md#large-results) in parts.",
    ],
    [
        "x-orion-region",
        "The client's region, for [follow the tenant](../operate/placement.md#follow-the-tenant).",
    ],
    [
        "x-orion-idempotency-key",
        "Makes a pipeline or a write to a CRDT bucket safe to [retry](../concepts/transactions.md): it is applied once.",
    ],
    [
        "x-orion-database-id",
        "The id that the database must have. Nodes set it when they forward a request after a move.",
    ],
    [
        "x-orion-hops",
        "Set by nodes. It counts the groups that have forwarded the request after a move.",
    ],
    ["x-orion-code", "In an error reply: the error code."],
];

/// The string literals that directly follow `prefix` in the source of the routes.
fn literals_after(prefix: &str) -> Vec<String> {
    let folders = ["dataplane/protocols/http/src/http", "dataplane/session/web/src"];
    let files = folders
        .into_iter()
        .flat_map(|it| std::fs::read_dir(at_root(it)).expect("the source"));
    let sources = files.filter_map(|file| std::fs::read_to_string(file.ok()?.path()).ok());
    let sources = sources.map(|source| {
        source
            .split("#[cfg(test)]\nmod tests {")
            .take(1)
            .collect::<String>()
    });
    let source: String = sources.collect();
    let literals = source
        .split(prefix)
        .skip(1)
        .filter_map(|rest| rest.split('"').next());
    let literals = Vec::from_iter(literals.map(str::to_owned));
    assert!(!literals.is_empty(), "nothing follows {prefix}");
    literals
}

fn routes() -> String {
    for route in literals_after(".route(\"") {
        let path = route.trim_start_matches("/{database}").trim_start_matches('/');
        assert!(
            ROUTES.iter().any(|known| known[1][1..] == *path),
            "{route} is not described"
        );
    }
    let rows = ROUTES.map(|[method, path, meaning]| [format!("`{method} {path}`"), meaning.to_owned()]);
    table(["route", "meaning"], rows)
}

fn bucket_routes() -> String {
    let source = read("dataplane/services/buckets/src/routes/mod.rs");
    for route in source.split(".route(").skip(1) {
        let path = route
            .split('"')
            .nth(1)
            .expect("a path")
            .trim_start_matches("/{database}");
        assert!(
            BUCKET_ROUTES.iter().any(|known| known[1].ends_with(path)),
            "{path} is not described"
        );
    }
    let rows =
        BUCKET_ROUTES.map(|[method, path, meaning]| [format!("`{method} {path}`"), meaning.to_owned()]);
    table(["route", "meaning"], rows)
}

fn action_routes() -> String {
    let cells = |line: &str| <[String; 3]>::try_from(Vec::from_iter(line.split(" | ").map(str::to_owned)));
    let rows = ACTION_ROUTES
        .lines()
        .map(|line| cells(line).expect("three cells"));
    let rows = rows.map(|[methods, path, meaning]| [methods, format!("`{path}`"), meaning]);
    table(["methods", "path", "meaning"], rows)
}

fn headers() -> String {
    for name in literals_after("HeaderName::from_static(\"x-") {
        assert!(
            HEADERS.iter().any(|known| known[0] == format!("x-{name}")),
            "x-{name} is not described"
        );
    }
    table(
        ["header", "meaning"],
        HEADERS.map(|[name, meaning]| [format!("`{name}`"), meaning.to_owned()]),
    )
}

fn admin_routes() -> String {
    let document = serde_json::to_value(orion::http::admin::document()).expect("JSON");
    let members = |value: &Value| value.as_object().cloned().expect("an object");
    let mut rows = Vec::new();
    for (path, operations) in members(&document["paths"]) {
        for (method, operation) in members(&operations) {
            let texts = ["summary", "description"].map(|key| operation[key].as_str().unwrap_or_default());
            rows.push([format!("`{} {path}`", method.to_uppercase()), texts.join(" ")]);
        }
    }
    table(["route", "meaning"], rows)
}

/// The meaning of a code is its doc comment.
fn error_codes() -> String {
    let source = read("dataplane/api/src/error.rs");
    let row = |code: &Code| {
        let (before, _) = source
            .split_once(&format!(" = \"{}\",", code.as_str()))
            .expect("its definition");
        let comment = before
            .lines()
            .rev()
            .skip(1)
            .map_while(|line| line.trim().strip_prefix("///"));
        let meaning = comment.fold(String::new(), |later, line| format!("{line}{later}"));
        let status = HttpError::new(*code, "").status();
        [
            format!("`{}`", code.as_str()),
            status.as_u16().to_string(),
            meaning,
        ]
    };
    table(["code", "status", "meaning"], Code::OWN.iter().map(row))
}

#[test]
fn the_http_reference_is_current() {
    let text = format!(
        "# HTTP API\n\n## Routes\n\n\
         Each of these paths may follow the name of a database, as in `/appdb/v2/pipeline`.\n\
         `GET /metrics` returns the node's [metrics](metrics.md). Other pages describe the routes of\n\
         [blobs](../use/blobs.md), the [JSON metrics](../operate/monitoring.md#json-metrics) and\n\
         [libsql-server's admin API](../use/clients.md#the-admin-routes-of-libsql-server).\n\n{}\n\
         ## CRDT bucket routes\n\n\
         These paths must follow the name of a database. `/kv`, `/set` and `/counter` can replace\n\
         `/bucket/{{bucket}}`. [CRDT buckets](../use/buckets.md) describes the bodies and replies.\n\n{}\n\
         ## Routes of actions\n\n{}\n\
         ## Headers\n\n{}\n\
         ## Admin routes\n\n\
         `GET /_orion/v1/openapi.json` has the parameters, bodies and replies.\n\n{}\n\
         ## Error codes\n\n\
         The status applies when the whole request fails. The error of one statement is part of a reply with\n\
         status 200. SQLite's own errors keep their names, such as `SQLITE_CONSTRAINT_UNIQUE`.\n\n{}",
        routes(),
        bucket_routes(),
        action_routes(),
        headers(),
        admin_routes(),
        error_codes(),
    );
    check("http-api.md", &text);
}
