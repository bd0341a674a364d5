//! How the schema of a database differs from that of another one.

use crate::error::Error;
use crate::extract::{Database, Form};
use crate::layout::Page;
use crate::widgets::{Tone, badge, database_link, notice};
use maud::html;
use orion_api::DatabaseName;
use orion_migrate::{Change, Outline};
use serde::Deserialize;

#[derive(Deserialize)]
pub(crate) struct Other {
    from: DatabaseName,
}

pub(crate) async fn show(
    Database { name, client }: Database,
    Form(Other { from }): Form<Other>,
) -> Result<Page, Error> {
    let read = async |name: &DatabaseName| {
        let outline = Outline::read(&client.with_database(name.as_str())).await;
        outline.map_err(|error| Error::invalid(format!("{name}: {error}")))
    };
    let (old, new) = (read(&from).await?, read(&name).await?);
    let differences = old.differences(&new);
    let version = |outline: &Outline| {
        outline
            .id()
            .version
            .map(|version| format!(" ({version})"))
            .unwrap_or_default()
    };
    let content = html! {
        h2 { "From " (database_link(&from)) (version(&old)) " to " (name) (version(&new)) }
        @if differences.is_empty() { (notice(Tone::Good, "The definitions are the same.")) }
        @for difference in &differences {
            @let tone = match difference.change {
                Change::Added => Tone::Good,
                Change::Removed => Tone::Bad,
                Change::Changed => Tone::Warn,
            };
            section.card {
                header { h2 { (difference.kind) " " (difference.name) " " (badge(tone, difference.change.as_str())) } }
                pre.diff {
                    @for text in &difference.removed { del { (text) } }
                    @for text in &difference.added { ins { (text) } }
                }
            }
        }
    };
    Ok(Page::of_database(&name, "Difference", content))
}
