//! The form for a database's limits, quotas, block, protection and labels.

use crate::error::Error;
use crate::extract::{Database, Form, Manager};
use crate::layout::Page;
use crate::widgets::{Tone, database_url, notice};
use maud::{Markup, html};
use orion_api::admin::{self, Block, BlockScope, ChangeDatabase};
use std::collections::HashMap;

/// A field's name and label, its value in force, and its place in a change.
type Number = (
    &'static str,
    &'static str,
    fn(&admin::Database) -> Option<u64>,
    fn(&mut ChangeDatabase) -> &mut Option<Option<u64>>,
);

const LIMITS: [Number; 5] = [
    (
        "size_bytes",
        "Size",
        |it| it.limits.size_bytes,
        |it| &mut it.limits.size_bytes,
    ),
    (
        "transaction_bytes",
        "Size of a transaction",
        |it| it.limits.transaction_bytes,
        |it| &mut it.limits.transaction_bytes,
    ),
    (
        "result_bytes",
        "Size of a result",
        |it| it.limits.result_bytes,
        |it| &mut it.limits.result_bytes,
    ),
    (
        "time",
        "Time of a request (ms)",
        |it| it.limits.statement_time_ms,
        |it| &mut it.limits.statement_time_ms,
    ),
    (
        "streams",
        "Open streams",
        |it| it.limits.streams,
        |it| &mut it.limits.streams,
    ),
];

const QUOTAS: [Number; 3] = [
    (
        "read",
        "Rows read a month",
        |it| it.controls.quotas.rows_read_per_month,
        |it| &mut it.quotas.rows_read_per_month,
    ),
    (
        "written",
        "Rows written a month",
        |it| it.controls.quotas.rows_written_per_month,
        |it| &mut it.quotas.rows_written_per_month,
    ),
    (
        "rate",
        "Requests a second",
        |it| it.controls.quotas.requests_per_second,
        |it| &mut it.quotas.requests_per_second,
    ),
];

const BLOCKS: [(&str, Option<BlockScope>); 3] = [
    ("Nothing", None),
    ("Writes", Some(BlockScope::Writes)),
    ("Everything", Some(BlockScope::All)),
];

/// A size has a unit only if that is exact.
fn written(name: &str, value: Option<u64>) -> String {
    let Some(value) = value else { return String::new() };
    let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter();
    let mut units = units.filter(|(bits, _)| name.ends_with("_bytes") && value.trailing_zeros() >= *bits);
    units.next().map_or(value.to_string(), |(bits, unit)| {
        format!("{} {unit}", value >> bits)
    })
}

/// The text that each field starts with.
fn texts(database: &admin::Database) -> HashMap<&'static str, String> {
    let (controls, block) = (&database.controls, database.controls.block.as_ref());
    let numbers = LIMITS
        .iter()
        .chain(&QUOTAS)
        .map(|(name, _, value, _)| (*name, written(name, value(database))));
    let labels = Vec::from_iter(
        controls
            .labels
            .iter()
            .map(|(key, value)| format!("{key}={value}")),
    );
    let scope = BLOCKS
        .iter()
        .find(|(_, scope)| *scope == block.map(|it| it.scope));
    let others = [
        ("labels", labels.join(", ")),
        ("block", scope.map_or("", |it| it.0).to_owned()),
        ("reason", block.map(|it| it.reason.clone()).unwrap_or_default()),
        (
            "protected",
            if controls.delete_protection { "on" } else { "" }.to_owned(),
        ),
    ];
    numbers.chain(others).collect()
}

pub(crate) async fn show(_: Manager, Database { name, client }: Database) -> Result<Page, Error> {
    Ok(page(&client.get_database(&name).await?, Markup::default()))
}

fn page(database: &admin::Database, message: Markup) -> Page {
    let (name, texts) = (&database.name, texts(database));
    let numbers = |all: &[Number], empty: &str| {
        html! {
            .columns {
                @for (name, label, ..) in all {
                    label { (label) input name=(name) value=(texts[name]) placeholder=(empty); }
                }
            }
        }
    };
    let content = html! {
        form.card.fields method="post" action=(database_url(name, "/settings")) data-errors="#refusal" {
            (message)
            input type="hidden" name="before" value=(serde_json::to_string(&texts).unwrap_or_default());
            h2 { "Limits" }
            (numbers(&LIMITS, "The server's default"))
            h2 { "Quotas" }
            (numbers(&QUOTAS, "None"))
            h2 { "Control" }
            .columns {
                label {
                    "Block"
                    select name="block" {
                        @for (label, _) in BLOCKS { option selected[texts["block"] == label] { (label) } }
                    }
                }
                label { "Reason that clients see" input name="reason" value=(texts["reason"]); }
            }
            label { "Labels" input name="labels" value=(texts["labels"]) placeholder="plan=pro, region=eu"; }
            label.check {
                input type="checkbox" name="protected" checked[database.controls.delete_protection];
                "Protect against a drop"
            }
            div #refusal .stack {}
            .toolbar { button.primary { "Save" } }
        }
        form.card.fields method="post" action=(database_url(name, "/drop")) data-target="#dropped" {
            h2 { "Drop this database" }
            p.hint { "Its clients lose it at once. You can undrop it until its retention period ends." }
            input type="hidden" name="id" value=(database.id);
            label { "Type its name to confirm" input name="name" autocomplete="off" required; }
            div #dropped .stack {}
            .toolbar { button.danger { "Drop" } }
        }
    };
    Page::of_database(name, "Settings", content)
}

/// Changes only what the user has changed, so a limit that follows the server's default goes on doing so.
pub(crate) async fn save(
    _: Manager,
    Database { name, client }: Database,
    Form(fields): Form<HashMap<String, String>>,
) -> Result<Page, Error> {
    let text = |name: &str| fields.get(name).map_or("", |text| text.trim());
    let before: HashMap<String, String> = serde_json::from_str(text("before")).map_err(Error::invalid)?;
    let was = |name: &str| before.get(name).map_or("", |text| text.trim());
    let mut change = ChangeDatabase::default();
    for (name, label, _, place) in LIMITS.iter().chain(&QUOTAS).filter(|it| text(it.0) != was(it.0)) {
        let number = match text(name) {
            "" => Some(None),
            size if name.ends_with("_bytes") => parse_size::parse_size(size).ok().map(Some),
            number => number.parse().ok().map(Some),
        };
        let refuse = || Error::Invalid(format!("\"{label}\" is not a whole number. Nothing was saved."));
        *place(&mut change) = Some(number.ok_or_else(refuse)?);
    }
    if (text("block"), text("reason")) != (was("block"), was("reason")) {
        let scope = BLOCKS.iter().find(|it| it.0 == text("block")).and_then(|it| it.1);
        change.block = Some(scope.map(|scope| Block {
            keeps_writes: false,
            scope,
            reason: text("reason").to_owned(),
        }));
    }
    change.delete_protection = (text("protected") != was("protected")).then(|| !text("protected").is_empty());
    if text("labels") != was("labels") {
        change
            .labels
            .extend(labels(was("labels"))?.into_iter().map(|(key, _)| (key, None)));
        change.labels.extend(
            labels(text("labels"))?
                .into_iter()
                .map(|(key, value)| (key, Some(value))),
        );
    }
    Ok(page(
        &client.change_database(&name, &change).await?,
        notice(Tone::Good, "Saved."),
    ))
}

/// Reads `a=1, b=2`.
pub(super) fn labels(text: &str) -> Result<Vec<(String, String)>, Error> {
    let label = |text: &str| match text.split_once('=') {
        Some((key, value)) => Ok((key.trim().to_owned(), value.to_owned())),
        None => Err(Error::Invalid(format!(
            "\"{text}\" is not a label such as plan=pro. Nothing was saved."
        ))),
    };
    text.split(',')
        .map(str::trim)
        .filter(|text| !text.is_empty())
        .map(label)
        .collect()
}
