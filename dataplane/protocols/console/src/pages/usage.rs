//! What the clients of a database have used in the last 30 days.

use crate::catalog::Catalog;
use crate::error::Error;
use crate::extract::Database;
use crate::format;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{card, figure, table};
use maud::{Markup, html};
use orion_api::admin::{GetUsage, UsagePeriod};

const DAYS: u64 = 30;
const DAY_MS: u64 = 24 * 3_600_000;

/// A title, what is counted, and how a count is written.
type Measure = (&'static str, fn(&UsagePeriod) -> u64, fn(u64) -> String);

const MEASURES: [Measure; 4] = [
    ("Rows read", |it| it.rows_read, format::count),
    ("Rows written", |it| it.rows_written, format::count),
    ("Requests", |it| it.requests, format::count),
    (
        "CPU time",
        |it| it.cpu_us,
        |us| format::milliseconds(us as f64 / 1e3),
    ),
];

pub(crate) async fn show(user: User, Database { name, client }: Database) -> Result<Page, Error> {
    let from_ms = (format::now_ms() / DAY_MS + 1 - DAYS) * DAY_MS;
    let periods: Vec<UsagePeriod> = match user.scope {
        Scope::Admin => {
            client
                .usage(
                    &name,
                    GetUsage {
                        from_ms: Some(from_ms),
                        ..GetUsage::default()
                    },
                )
                .await?
                .periods
        }
        _ => {
            Catalog::of_views(&client)
                .rows("SELECT * FROM _orion.usage_history", &[])
                .await?
        }
    };
    let days = Vec::from_iter((0..DAYS).map(|day| {
        let start_ms = from_ms + day * DAY_MS;
        let own = periods
            .iter()
            .filter(|it| it.from_ms / DAY_MS == start_ms / DAY_MS);
        (format::utc(start_ms).date().to_string(), Vec::from_iter(own))
    }));
    let sums = |count: fn(&UsagePeriod) -> u64| {
        Vec::from_iter(
            days.iter()
                .map(|(_, own)| own.iter().copied().map(count).sum::<u64>()),
        )
    };
    let rows = html! {
        @for (date, own) in days.iter().rev() {
            @if let Some(last) = own.last() {
                tr {
                    td { (date) }
                    @for (_, count, write) in MEASURES { td.number { (write(own.iter().copied().map(count).sum())) } }
                    td.number { (format::size(last.stored_bytes)) }
                }
            }
        }
    };
    let dates = Vec::from_iter(days.iter().map(|(date, _)| date.as_str()));
    let content = html! {
        dl.figures { @for (title, count, write) in MEASURES { (figure(title, write(sums(count).iter().sum()))) } }
        p.hint { "The last " (DAYS) " days, in UTC. The statements that you run in the console count too." }
        .charts { @for (title, count, write) in MEASURES { (bars(title, &dates, &sums(count), write)) } }
        @let columns = ["Day", "#Rows read", "#Rows written", "#Requests", "#CPU time", "#Size"];
        (card("By day", table(&columns, rows, "No requests.")))
    };
    Ok(Page::of_database(&name, "Usage", content))
}

/// A bar for each day.
fn bars(title: &str, dates: &[&str], values: &[u64], write: fn(u64) -> String) -> Markup {
    let top = values.iter().copied().max().unwrap_or(0);
    html! {
        section.card {
            header { h2 { (title) } p.hint { "At most " (write(top)) " a day" } }
            svg.bars viewBox={ "0 0 " (values.len() * 10) " 100" } preserveAspectRatio="none"
                role="img" aria-label={ "Chart: " (title) } {
                @for (index, (date, value)) in dates.iter().zip(values).enumerate() {
                    @let height = (*value as f64 / top.max(1) as f64 * 100.0).max(1.0);
                    rect.none[*value == 0] x=(index * 10 + 1) y=(100.0 - height) width="8" height=(height) {
                        title { (date) ": " (write(*value)) }
                    }
                }
            }
            footer.hint { span { (dates.first().unwrap_or(&"")) } span { "today" } }
        }
    }
}
