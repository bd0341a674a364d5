//! The databases grouped by their schemas, which shows those that have drifted.

use super::groups;
use crate::error::Error;
use crate::extract::{Form, Manager};
use crate::layout::Page;
use crate::widgets::{Tone, card, database_url, list_url, notice, optional, query, some_of, table};
use crate::{ROOT, format};
use maud::html;
use orion_api::admin::{SchemaId, SearchDatabases};
use serde::Deserialize;

const EXAMPLES: usize = 5;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Filter {
    prefix: String,
    labels: String,
}

pub(crate) async fn show(Manager(user): Manager, Form(filter): Form<Filter>) -> Result<Page, Error> {
    let given = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
    let request = SearchDatabases {
        prefix: given(&filter.prefix),
        labels: given(&filter.labels),
        schemas: true,
        limit: Some(0),
        ..SearchDatabases::default()
    };
    let found = user.client.search_databases(&request).await?;
    let usual = found.schemas.first().and_then(|group| group.examples.first());
    let rows = html! {
        @for (index, group) in found.schemas.iter().enumerate() {
            @let fingerprint = &group.schema.fingerprint;
            tr {
                td { a href=(list_url(&[("schema", fingerprint), ("labels", &filter.labels)])) { code { (fingerprint) } } }
                td.wrap { (optional(group.schema.version.as_ref())) }
                td.number { (format::count(group.databases)) }
                td.wrap { (some_of(&group.examples[..EXAMPLES.min(group.examples.len())], group.databases)) }
                td.number {
                    @match usual.zip(group.examples.first()) {
                        _ if index == 0 => "the most frequent",
                        Some((usual, own)) if fingerprint != SchemaId::UNREADABLE => {
                            a href={ (database_url(own, "/diff")) (query(&[("from", usual.as_str())])) } { "Difference" }
                        }
                        _ => {}
                    }
                }
            }
        }
    };
    let title = format!(
        "{} in {}",
        format::counted(found.schemas.len() as u64, "schema"),
        format::counted(found.total, "database")
    );
    let content = html! {
        form.toolbar role="search" action={ (ROOT) "/schemas" } {
            input name="prefix" value=(filter.prefix) placeholder="Start of the name" aria-label="Prefix";
            input name="labels" value=(filter.labels) placeholder="Labels: plan=pro" aria-label="Labels";
            button { "Search" }
        }
        .stack {
            (groups::missing(&found.missing_groups))
            @if found.unread > 0 {
                (notice(Tone::Info, format!("The schemas of {} are still being read.", format::counted(found.unread, "database"))))
            }
        }
        (card(&title, table(&["Schema", "Version", "#Databases", "Such as", "#Compare"], rows, "No database matches.")))
    };
    let page = Page::new("Schemas", content);
    Ok(if found.unread > 0 { page.live() } else { page })
}
