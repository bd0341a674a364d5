//! How to connect to a database: its URL, a token, and code for the common clients.

use crate::Shared;
use crate::error::Error;
use crate::extract::{Admin, Database, Form};
use crate::format;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{Tone, database_url, notice};
use maud::{Markup, html};
use orion_api::admin::{CreateToken, Token};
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
        } @else if user.scope == Scope::Admin {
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
                button.primary { "Create token" }
            }
        }
        (snippets(&url, None))
    };
    Page::of_database(&database.name, "Connect", content)
}

pub(crate) async fn create_token(
    console: Shared,
    _: Admin,
    database: Database,
    Form(fields): Form<Fields>,
) -> Result<Page, Error> {
    let request = CreateToken {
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
        snippets(&url(&console, &database), Some(&token)),
    ))
}

fn snippets(url: &str, token: Option<&Token>) -> Markup {
    let text = token.map_or("<token>", |it| &it.token);
    let filled = |code: &str| code.replace("<token>", text).replace("<url>", url);
    html! {
        div #snippets .stack {
            @if let Some(token) = token {
                @let end = token.expires_at_ms.map(|at| format!("expires at {}", format::time(at)));
                @let end = end.as_deref().unwrap_or("does not expire");
                (notice(Tone::Good, format!("Copy the token now, because the server does not keep it. It {end}.")))
                (copyable("Token", text))
            }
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
