//! The pieces of HTML that several pages use.

use crate::{ROOT, format};
use maud::{Markup, Render, html};
use orion_api::DatabaseName;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tone {
    Good,
    Info,
    Warn,
    Bad,
}

impl Tone {
    fn class(self) -> &'static str {
        match self {
            Tone::Good => "good",
            Tone::Info => "info",
            Tone::Warn => "warn",
            Tone::Bad => "bad",
        }
    }
}

pub(crate) fn notice(tone: Tone, text: impl Render) -> Markup {
    html! { p.notice.(tone.class()) role=(if tone == Tone::Bad { "alert" } else { "status" }) { (text) } }
}

pub(crate) fn badge(tone: Tone, text: &str) -> Markup {
    html! { span.badge.(tone.class()) { (text.replace('_', " ")) } }
}

/// The state of a database, a standby or a move, by its name in the API.
pub(crate) fn state(name: &str) -> Markup {
    let tone = match name {
        "active" | "fresh" | "completed" => Tone::Good,
        "fenced" | "stale" | "cancelled" | "writes-blocked" | "paused" | "compensating" => Tone::Warn,
        "corrupt" | "failed" | "blocked" | "stopped" | "abandoned" => Tone::Bad,
        _ => Tone::Info,
    };
    badge(tone, name)
}

pub(crate) fn card(title: &str, content: Markup) -> Markup {
    html! { section.card { header { h2 { (title) } } (content) } }
}

/// One headline figure, for a `dl.figures`.
pub(crate) fn figure(label: &str, value: impl Render) -> Markup {
    html! { .card { dt { (label) } dd { (value) } } }
}

/// A table that scrolls sideways, or the text `empty` if there are no rows. A heading that begins with `#`
/// is aligned for numbers.
pub(crate) fn table(headings: &[&str], rows: Markup, empty: &str) -> Markup {
    html! {
        @if rows.0.is_empty() {
            p.empty { (empty) }
        } @else {
            .scroll {
                table {
                    thead { tr {
                        @for heading in headings {
                            th.number[heading.starts_with('#')] scope="col" {
                                (heading.trim_start_matches('#'))
                            }
                        }
                    } }
                    tbody { (rows) }
                }
            }
        }
    }
}

pub(crate) fn optional(value: Option<impl Render>) -> Markup {
    value.map_or_else(|| format::UNKNOWN.render(), |value| value.render())
}

/// The options of a `select`, each of which is its own label.
pub(crate) fn options(values: &[String], chosen: &str) -> Markup {
    html! { @for value in values { option value=(value) selected[value == chosen] { (value) } } }
}

/// The address of a tab of a database. A valid name needs no encoding.
pub(crate) fn database_url(name: &DatabaseName, tab: &str) -> String {
    format!("{ROOT}/databases/{name}{tab}")
}

pub(crate) fn database_link(name: &DatabaseName) -> Markup {
    html! { a href=(database_url(name, "")) { (name) } }
}

/// The address of the list of the databases that meet these filters.
pub(crate) fn list_url(filters: &[(&str, &str)]) -> String {
    format!("{ROOT}/databases{}", query(filters))
}

/// Labels as links to the databases that have them.
pub(crate) fn labels(labels: &std::collections::BTreeMap<String, String>) -> Markup {
    html! {
        @for (key, value) in labels {
            @let label = format!("{key}={value}");
            a.badge.label href=(list_url(&[("labels", &label)])) title=(label) { (label) } " "
        }
    }
}

/// Links to some databases, and the number of the others.
pub(crate) fn some_of(names: &[DatabaseName], total: u64) -> Markup {
    let more = total.saturating_sub(names.len() as u64);
    html! {
        @for (index, name) in names.iter().enumerate() { @if index > 0 { ", " } (database_link(name)) }
        @if more > 0 { " and " (format::count(more)) " more" }
    }
}

/// `?a=1&b=2`.
pub(crate) fn query(pairs: &[(&str, &str)]) -> String {
    // Pairs of strings can always be encoded.
    format!("?{}", serde_urlencoded::to_string(pairs).unwrap_or_default())
}

/// The query of a list that has no filters.
#[derive(serde::Deserialize)]
pub(crate) struct Paged {
    pub page: Option<usize>,
}

/// One page of a long list.
pub(crate) struct Pager {
    /// Starts at 1.
    page: usize,
    total: usize,
}

impl Pager {
    pub(crate) const ROWS: usize = 50;

    /// A page beyond the end becomes the last one.
    pub(crate) fn new(page: Option<usize>, total: usize) -> Pager {
        Pager {
            page: page.unwrap_or(1).min(total.div_ceil(Pager::ROWS)).max(1),
            total,
        }
    }

    pub(crate) fn range(&self) -> std::ops::Range<usize> {
        (self.page - 1) * Pager::ROWS..self.total.min(self.page * Pager::ROWS)
    }

    /// The links to the neighbouring pages, which keep the list's `filters`.
    pub(crate) fn links(&self, filters: &[(&str, &str)]) -> Markup {
        let url = |page: usize| query(&[filters, &[("page", &page.to_string())]].concat());
        let rows = self.range();
        let [first, last, total] = [rows.start + 1, rows.end, self.total].map(|n| format::count(n as u64));
        html! {
            @if self.total > Pager::ROWS {
                nav.pager aria-label="Pages" {
                    span { (first) "–" (last) " of " (total) }
                    @if rows.start > 0 { a.button href=(url(self.page - 1)) { "Previous" } }
                    @if rows.end < self.total { a.button href=(url(self.page + 1)) { "Next" } }
                }
            }
        }
    }
}
