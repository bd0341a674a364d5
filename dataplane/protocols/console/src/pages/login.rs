//! Signing in with a token, and signing out.

use crate::catalog::Catalog;
use crate::claims::Claims;
use crate::error::Error;
use crate::extract::{Form, check_access};
use crate::session::{self, Scope, Sealed, Session};
use crate::{ROOT, Shared, guard, layout, user};
use axum::response::{AppendHeaders, Html, IntoResponse, Redirect, Response};
use http::header::SET_COOKIE;
use http::{HeaderMap, StatusCode};
use maud::{Markup, Render, html};
use orion_api::admin::ListDatabases;
use orion_api::client::Client;
use orion_api::{DatabaseName, Kind};
use serde::Deserialize;

/// Why the form is shown.
pub(crate) enum Prompt {
    /// The request had no session. If the script has one, it asks again and never shows the form.
    Resume,
    /// The user or a local program opened the page, so a token in the fragment signs in at once.
    Opened,
    /// Another site may have opened the page, so the user must confirm a token in the fragment.
    Linked,
    /// A token was refused for this reason.
    Refused(Markup),
}

#[derive(Deserialize)]
pub(crate) struct Fields {
    token: String,
}

pub(crate) async fn show(console: Shared, headers: HeaderMap) -> Response {
    match guard::fetch_site(&headers) {
        _ if !console.host.needs_tokens() => Redirect::to(&format!("{ROOT}/")).into_response(),
        Some("none") => form(Prompt::Opened).into_response(),
        _ => form(Prompt::Linked).into_response(),
    }
}

pub(crate) fn form(prompt: Prompt) -> Html<String> {
    let body = html! {
        main #login hidden[matches!(prompt, Prompt::Resume)] data-trusted[matches!(prompt, Prompt::Opened)] {
            (layout::brand())
            form.card.fields method="post" action={ (ROOT) "/login" } {
                h1 { "Sign in" }
                @if let Prompt::Refused(reason) = &prompt { (reason) }
                p #linked .notice.warn hidden {
                    "A link has filled in this token. Sign in only if you trust the link."
                }
                label { "Token" input type="password" name="token" required autofocus autocomplete="off"; }
                button.primary { "Sign in" }
                p.hint {
                    "A database's token opens that database. To see everything, use a token from "
                    code { "orion token create --admin" } "."
                }
            }
        }
    };
    layout::document("Sign in", body)
}

pub(crate) async fn sign_in(
    console: Shared,
    headers: HeaderMap,
    fields: Result<Form<Fields>, Error>,
) -> Response {
    let sealed = async {
        let Form(Fields { token }) = fields?;
        let token = token.trim_start_matches('\u{feff}').trim();
        let token = token.strip_prefix("Bearer ").unwrap_or(token);
        let client = console.client.with_authorization(Some(user::bearer(token)?));
        let scope = scope(&client, token).await?;
        Session {
            token: Some(token.to_owned()),
            scope,
        }
        .seal(&headers)
    };
    match sealed.await {
        Ok(sealed) => replace_session(&headers, Some(sealed)),
        Err(error) => (StatusCode::FORBIDDEN, form(Prompt::Refused(error.render()))).into_response(),
    }
}

pub(crate) async fn sign_out(headers: HeaderMap) -> Response {
    replace_session(&headers, None)
}

fn replace_session(request: &HeaderMap, new: Option<Sealed>) -> Response {
    let (header, cookie) = new.map(|new| (new.header, new.set_cookie)).unzip();
    let cookies = session::expired_cookie(request).into_iter().chain(cookie);
    let cookies = AppendHeaders(cookies.map(|cookie| (SET_COOKIE, cookie)));
    (
        StatusCode::NO_CONTENT,
        cookies,
        [(session::HEADER, header.unwrap_or_default())],
    )
        .into_response()
}

/// Has the server verify the token, and finds out what it covers.
async fn scope(client: &Client, token: &str) -> Result<Scope, Error> {
    let Err(refusal) = client.list_nodes().await else {
        return Ok(Scope::Admin);
    };
    // "Forbidden" means that the group's keys accept the token.
    let is_valid = refusal.kind() == Kind::Forbidden;
    let Claims { count, names, prefix } = Claims::of(token);
    let nothing = ListDatabases {
        limit: Some(1),
        local: true,
        ..ListDatabases::default()
    };
    if is_valid && client.list_databases(&nothing).await.is_ok() {
        return Ok(Scope::Provisioner(prefix.unwrap_or_default()));
    }
    match (count, names.first()) {
        (0, _) if is_valid => Ok(match prefix {
            None if check_access(&client.with_database(DatabaseName::VIEWS))
                .await
                .is_ok() =>
            {
                Scope::AllDatabases
            }
            // The server may derive a database from other claims.
            None if let Ok(names) = name_of_only_database(client).await => Scope::Databases(names),
            prefix => Scope::Unlisted(prefix.unwrap_or_default()),
        }),
        (1, None) => match name_of_only_database(client).await {
            // Rights by table do not include the view that has the name.
            Err(error) if error.kind() == Kind::Forbidden => Ok(Scope::Unlisted(String::new())),
            names => names.map(Scope::Databases),
        },
        _ if is_valid => Ok(Scope::Databases(names)),
        (_, None) => Err(refusal.into()),
        // Only the database itself knows whether one of its own keys signed the token.
        (_, Some(name)) => {
            check_access(&client.with_database(name.as_str())).await?;
            Ok(Scope::Databases(names))
        }
    }
}

/// A request that names no database goes to the only one that its token covers.
async fn name_of_only_database(client: &Client) -> Result<Vec<DatabaseName>, Error> {
    #[derive(Deserialize)]
    struct Row {
        name: DatabaseName,
    }
    let rows: Vec<Row> = Catalog::of_database(client)
        .rows("SELECT name FROM _orion.database_catalog", &[])
        .await?;
    Ok(rows.into_iter().map(|row| row.name).collect())
}
