//! How to connect to a database: its URL, a token, and code for the common clients.

use crate::Shared;
use crate::error::Error;
use crate::extract::{Database, Form, Manager};
use crate::format;
use crate::layout::Page;
use crate::user::User;
use crate::widgets::{Tone, database_url, notice};
use maud::{Markup, html};
use orion_api::admin::{CreateToken, Token};
use orion_api::permissions::{Action, Permission, Permissions};
use serde::Deserialize;

/// Each client with its code, in which `<url>` and `<token>` are replaced.
const SNIPPETS: [(&str, &str); 6] = [
    (
        "JavaScript",
        "import { createClient } from \"@libsql/client\";\n\nconst db = createClient({ url: \"<url>\", authToken: \"<token>\" });\n\
         console.log(await db.execute(\"SELECT 1\"));",
    ),
    (
        "Python",
        "import libsql\n\ndb = libsql.connect(\"<url>\", auth_token=\"<token>\")\nprint(db.execute(\"SELECT 1\").fetchall())",
    ),
    (
        "Go",
        "import \"github.com/tursodatabase/libsql-client-go/libsql\"\n\n\
         connector, err := libsql.NewConnector(\"<url>\", libsql.WithAuthToken(\"<token>\"))\ndb := sql.OpenDB(connector)",
    ),
    (
        "Rust",
        "let db = libsql::Builder::new_remote(\"<url>\".into(), \"<token>\".into()).build().await?;\n\
         db.connect()?.query(\"SELECT 1\", ()).await?;",
    ),
    ("Shell", "ORION_AUTH_TOKEN=<token> orion cli <url>"),
    (
        "curl",
        "curl <url> -H 'authorization: Bearer <token>' -d '{\"statements\": [\"SELECT 1\"]}'",
    ),
];

#[derive(Deserialize)]
pub(crate) struct Fields {
    read_only: bool,
    /// Zero for a token that does not expire.
    days: u16,
    /// Separated by commas. Empty for all tables, and the schema.
    #[serde(default)]
    tables: String,
}

fn url(console: &Shared, database: &Database) -> String {
    format!("{}/{}/", console.host.url(), database.name)
}

pub(crate) async fn show(console: Shared, user: User, database: Database) -> Page {
    let url = url(&console, &database);
    let content = html! {
        (copyable("URL", &url))
        @if !console.host.needs_tokens() {
            p.hint { "This server has no authentication, so clients may send any token or none." }
        } @else if user.scope.manages() {
            form.toolbar method="post" action=(database_url(&database.name, "/connect")) data-target="#snippets" {
                select name="read_only" aria-label="Access" {
                    option value="false" { "Read and write" }
                    option value="true" { "Read only" }
                }
                select name="days" aria-label="Lifetime" {
                    option value="1" { "For a day" }
                    option value="30" selected { "For 30 days" }
                    option value="0" { "Does not expire" }
                }
                input name="tables" aria-label="Tables" placeholder="All tables, or some: orders, items";
                button.primary { "Create token" }
                button.danger form="revoke" data-confirm="Revoke every token that names this database?" { "Revoke all tokens" }
            }
        }
        form #revoke method="post" action=(database_url(&database.name, "/revoke")) data-target="#snippets" hidden {}
        (snippets(&console, &database, None, Markup::default()))
    };
    Page::of_database(&database.name, "Connect", content)
}

pub(crate) async fn create_token(
    console: Shared,
    _: Manager,
    database: Database,
    Form(fields): Form<Fields>,
) -> Result<Page, Error> {
    let tables = Vec::from_iter(
        fields
            .tables
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty())
            .map(str::to_owned),
    );
    if !tables.is_empty() {
        // A mistyped name would give a token that can do nothing.
        let all = crate::table::list(&database.client).await?;
        if let Some(name) = tables
            .iter()
            .find(|name| !all.iter().any(|table| table.name.eq_ignore_ascii_case(name)))
        {
            return Err(Error::NotFound(format!(
                "The database has no table or view \"{name}\"."
            )));
        }
    }
    let actions = if fields.read_only {
        vec![Action::DataRead]
    } else {
        Action::DATA.into()
    };
    let request = CreateToken {
        permissions: (!tables.is_empty()).then(|| {
            Permissions(vec![Permission {
                tables: Some(tables),
                actions,
            }])
        }),
        read_only: fields.read_only,
        ttl_ms: (fields.days > 0).then(|| u64::from(fields.days) * 24 * 3_600_000),
        ..CreateToken::default()
    };
    let token = database
        .client
        .create_token(Some(&database.name), &request)
        .await?;
    Ok(Page::of_database(
        &database.name,
        "Connect",
        snippets(&console, &database, Some(&token), Markup::default()),
    ))
}

pub(crate) async fn revoke_tokens(console: Shared, _: Manager, database: Database) -> Result<Page, Error> {
    database.client.revoke_tokens(&database.name).await?;
    let done = notice(
        Tone::Good,
        "Every token that names this database is revoked. Tokens for many databases stay valid.",
    );
    Ok(Page::of_database(
        &database.name,
        "Connect",
        snippets(&console, &database, None, done),
    ))
}

/// The connection string of each other protocol that is on. A proxy may have other ports than the server.
fn other_protocols(console: &Shared, database: &Database) -> Vec<(&'static str, String)> {
    let (ports, name) = (console.host.ports(), &database.name);
    let url = console.host.url().parse::<http::Uri>().unwrap_or_default();
    let host = url.host().unwrap_or("localhost");
    let (mode, redis, grpc) = match ports.use_tls {
        true => ("verify-full", "rediss", ""),
        false => ("disable", "redis", " -plaintext"),
    };
    let all = [
        ports.postgres.map(|port| ("PostgreSQL", format!("postgresql://orion:<token>@{host}:{port}/{name}?sslmode={mode}"))),
        ports.mysql.map(|port| ("MySQL", format!("mysql://orion:<token>@{host}:{port}/{name}"))),
        ports.redis.map(|port| ("Redis", format!("{redis}://{name}:<token>@{host}:{port}"))),
        ports.bolt.map(|port| {
            let scheme = if ports.use_tls { "bolt+s" } else { "bolt" };
            ("Bolt", format!("NEO4J_URI={scheme}://{host}:{port}\nNEO4J_USERNAME={name}\nNEO4J_PASSWORD=<token>"))
        }),
        ports.cql.map(|port| {
            let tls = if ports.use_tls { " --ssl" } else { "" };
            ("CQL", format!("cqlsh {host} {port}{tls} -u {name} -p <token> -k '\"{name}\"'"))
        }),
        ports.aql.map(|port| {
            let scheme = if ports.use_tls { "https" } else { "http" };
            ("AQL", format!("ARANGO_URL={scheme}://{host}:{port}\nARANGO_DATABASE={name}\nARANGO_PASSWORD=<token>"))
        }),
        ports.grpc.map(|port| {
            ("gRPC", format!("grpcurl{grpc} -H 'x-namespace: {name}' -H 'authorization: Bearer <token>' {host}:{port} list"))
        }),
    ];
    all.into_iter().flatten().collect()
}

fn snippets(console: &Shared, database: &Database, token: Option<&Token>, message: Markup) -> Markup {
    let url = &url(console, database);
    let text = token.map_or("<token>", |it| &it.token);
    let filled = |code: &str| code.replace("<token>", text).replace("<url>", url);
    html! {
        div #snippets .stack {
            (message)
            @if let Some(token) = token {
                @let end = token.expires_at_ms.map(|at| format!("expires at {}", format::time(at)));
                @let end = end.as_deref().unwrap_or("does not expire");
                (notice(Tone::Good, format!("Copy the token now, because the server does not keep it. It {end}.")))
                (copyable("Token", text))
            }
            @for (protocol, text) in other_protocols(console, database) { (copyable(protocol, &filled(&text))) }
            @for (client, code) in SNIPPETS { (copyable(client, &filled(code))) }
        }
    }
}

fn copyable(title: &str, text: &str) -> Markup {
    html! {
        section.card aria-label=(title) {
            header { h2 { (title) } button type="button" data-copy aria-label={ "Copy " (title) } { "Copy" } }
            pre { (text) }
        }
    }
}
