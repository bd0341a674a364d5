//! Creates, drops and undrops databases.

use super::{groups, restore, settings};
use crate::error::Error;
use crate::extract::{Database, Form, Manager};
use crate::layout::Page;
use crate::widgets::{card, database_url, options, query, table};
use crate::{ROOT, format};
use axum::response::{Redirect, Response};
use maud::html;
use orion_api::admin::{CreateDatabase, ListDatabases, OperationId, RestoreSource, StartRestore};
use orion_api::{DatabaseId, DatabaseName};
use serde::Deserialize;
use std::str::FromStr;

#[derive(Deserialize)]
pub(crate) struct New {
    name: String,
    template: String,
    group: String,
    labels: String,
    key: String,
}

pub(crate) async fn show_new(Manager(user): Manager) -> Result<Page, Error> {
    let groups = groups::names(&user).await?;
    let prefix = if let crate::session::Scope::Provisioner(prefix) = &user.scope {
        prefix.as_str()
    } else {
        ""
    };
    let content = html! {
        form.card.fields method="post" action={ (ROOT) "/new" } data-target="#outcome" {
            input type="hidden" name="key" value=(OperationId::new_v4());
            label { "Name" input name="name" value=(prefix) required autofocus autocapitalize="off"; }
            label { "Template" input name="template" placeholder="None: start empty" autocapitalize="off"; }
            label { "Labels" input name="labels" placeholder="plan=pro, region=eu"; }
            label { "Group" select name="group" { option value="" { "The server chooses" } (options(&groups, "")) } }
            div #outcome .stack {}
            .toolbar { button.primary { "Create" } }
        }
    };
    Ok(Page::new("New database", content))
}

fn optional<T: FromStr<Err: ToString>>(text: &str) -> Result<Option<T>, Error> {
    let text = Some(text.trim()).filter(|text| !text.is_empty());
    text.map(str::parse).transpose().map_err(Error::invalid)
}

pub(crate) async fn create(Manager(user): Manager, Form(fields): Form<New>) -> Result<Redirect, Error> {
    let request = CreateDatabase {
        template: optional(&fields.template)?,
        group: optional(&fields.group)?,
        labels: settings::labels(&fields.labels)?.into_iter().collect(),
        // A name that exists must be refused, unless this form has created it.
        idempotency_key: Some(fields.key),
        ..CreateDatabase::named(fields.name.trim().parse().map_err(Error::invalid)?)
    };
    let created = user.client.create_database(&request).await?;
    Ok(Redirect::to(&database_url(&created.name, "/connect")))
}

#[derive(Deserialize)]
pub(crate) struct Confirmation {
    name: String,
    id: DatabaseId,
}

pub(crate) async fn drop(
    _: Manager,
    Database { name, client }: Database,
    Form(fields): Form<Confirmation>,
) -> Result<Redirect, Error> {
    if fields.name.trim() != name.as_str() {
        return Err(Error::invalid(
            "That is not the name of this database, so nothing was dropped.",
        ));
    }
    client.drop_database_by_id(&name, fields.id).await?;
    Ok(Redirect::to(&format!(
        "{ROOT}/dropped{}",
        query(&[("search", name.as_str())])
    )))
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Search {
    search: String,
    after: Option<String>,
}

/// LIMIT: the API lists live and dropped databases together, and one page of the console reads this many
/// lists.
const LISTS_MAX: usize = 20;

pub(crate) async fn show_dropped(
    Manager(user): Manager,
    Form(Search { search, after }): Form<Search>,
) -> Result<Page, Error> {
    let prefix = Some(search.trim().to_lowercase()).filter(|prefix| !prefix.is_empty());
    let mut request = ListDatabases {
        include_deleted: true,
        prefix,
        after,
        ..ListDatabases::default()
    };
    let mut dropped = Vec::new();
    for _ in 0..LISTS_MAX {
        let list = user.client.list_databases(&request).await?;
        dropped.extend(
            list.databases
                .into_iter()
                .filter(|it| it.deleted_at_ms.is_some() && it.purged_at_ms.is_none()),
        );
        request.after = list.next;
        if request.after.is_none() || dropped.len() >= crate::widgets::Pager::ROWS {
            break;
        }
    }
    // An undrop brings back the database of a name that was dropped last.
    dropped.sort_by(|a, b| (&a.name, b.deleted_at_ms).cmp(&(&b.name, a.deleted_at_ms)));
    dropped.dedup_by(|a, b| a.name == b.name);
    let rows = html! {
        @for database in &dropped {
            @let at_ms = database.deleted_at_ms.unwrap_or(0);
            tr {
                td { (database.name) }
                td { (format::time(at_ms)) }
                td { (format::time(at_ms.saturating_add(database.dropped_retention_ms.unwrap_or(0)))) }
                td.number {
                    form method="post" action={ (ROOT) "/dropped" } data-target="#outcome" {
                        input type="hidden" name="key" value=(OperationId::new_v4());
                        button name="name" value=(database.name) aria-label={ "Undrop " (database.name) } { "Undrop" }
                    }
                }
            }
        }
    };
    let content = html! {
        form.toolbar role="search" action={ (ROOT) "/dropped" } {
            input type="search" name="search" value=(search) placeholder="Start of the name" aria-label="Name";
            button { "Search" }
        }
        div #outcome .stack {}
        @let columns = ["Name", "Dropped", "Kept until", "#Action"];
        (card("Dropped and not yet purged", table(&columns, rows, "No dropped database matches.")))
        @if let Some(after) = &request.after {
            nav.pager aria-label="Pages" { a.button href=(query(&[("search", &search), ("after", after)])) { "Next" } }
        }
    };
    Ok(Page::new("Dropped databases", content))
}

#[derive(Deserialize)]
pub(crate) struct Undrop {
    name: DatabaseName,
    key: String,
}

pub(crate) async fn undrop(
    Manager(user): Manager,
    Form(Undrop { name, key }): Form<Undrop>,
) -> Result<Response, Error> {
    let request = StartRestore {
        database: CreateDatabase {
            idempotency_key: Some(key),
            ..CreateDatabase::named(name.clone())
        },
        source: RestoreSource::Dropped(name),
        time_ms: None,
        version: None,
        copy: false,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    restore::advance(&user.client, &request).await
}
