//! What the clients of a database have used in the last 30 days.

use crate::catalog::Catalog;
use crate::error::Error;
use crate::extract::Database;
use crate::format;
use crate::layout::Page;
use crate::user::User;
use crate::widgets::{card, figure, table};
use maud::{Markup, html};
use orion_api::admin::{GetUsage, UsagePeriod, month_of};
use std::ops::Range;

const DAYS: u64 = 30;
const DAY_MS: u64 = 24 * 3_600_000;

const QUOTAS: &str = "SELECT rows_read_quota AS rows_read_per_month, rows_written_quota AS rows_written_per_month \
    FROM _orion.database_usage WHERE database_name = ?";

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
    let month = month_of(format::now_ms());
    let quotas = match user.scope.manages() {
        true => client.get_database(&name).await?.controls.quotas,
        false => Catalog::of_views(&client)
            .rows(QUOTAS, &[name.as_str()])
            .await?
            .pop()
            .unwrap_or_default(),
    };
    let periods: Vec<UsagePeriod> = match user.scope.manages() {
        true => {
            client
                .usage(
                    &name,
                    GetUsage {
                        from_ms: Some(from_ms.min(month.start)),
                        ..GetUsage::default()
                    },
                )
                .await?
                .periods
        }
        false => {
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
    let dates = Vec::from_iter(days.iter().map(|(date, _)| date.clone()));
    let content = html! {
        dl.figures { @for (title, count, write) in MEASURES { (figure(title, write(sums(count).iter().sum()))) } }
        p.hint { "The last " (DAYS) " days, in UTC. The statements that you run in the console count too." }
        .charts {
            @for (measure, quota) in MEASURES.iter().zip([quotas.rows_read_per_month, quotas.rows_written_per_month]) {
                @if let Some(quota) = quota { (against_quota(measure, &periods, month.clone(), quota)) }
            }
            @for (title, count, write) in MEASURES {
                @let values = sums(count);
                @let note = format!("At most {} a day", write(values.iter().copied().max().unwrap_or(0)));
                (Bars { title, note: &note, dates: &dates, values: &values, write, quota: None }.render())
            }
        }
        @let columns = ["Day", "#Rows read", "#Rows written", "#Requests", "#CPU time", "#Size"];
        (card("By day", table(&columns, rows, "No requests.")))
    };
    Ok(Page::of_database(&name, "Usage", content))
}

/// The month's total up to each day, below the line of its quota.
fn against_quota(
    &(title, count, write): &Measure,
    periods: &[UsagePeriod],
    month: Range<u64>,
    quota: u64,
) -> Markup {
    let starts = Vec::from_iter(month.clone().step_by(DAY_MS as usize));
    let until = |end_ms| {
        periods
            .iter()
            .filter(|it| (month.start..end_ms).contains(&it.from_ms))
            .map(count)
            .sum::<u64>()
    };
    let past = starts.iter().filter(|start_ms| **start_ms <= format::now_ms());
    let values = Vec::from_iter(past.map(|start_ms| until(start_ms + DAY_MS)));
    let used = values.last().copied().unwrap_or(0);
    let bars = Bars {
        title: &format!("{title} this month"),
        note: &format!(
            "{} of {} ({:.0} %)",
            write(used),
            write(quota),
            used as f64 / quota as f64 * 100.0
        ),
        dates: &Vec::from_iter(
            starts
                .iter()
                .map(|start_ms| format::utc(*start_ms).date().to_string()),
        ),
        values: &values,
        write,
        quota: Some(quota),
    };
    bars.render()
}

/// A chart with a bar for each day.
struct Bars<'a> {
    title: &'a str,
    note: &'a str,
    dates: &'a [String],
    values: &'a [u64],
    write: fn(u64) -> String,
    quota: Option<u64>,
}

impl Bars<'_> {
    fn render(&self) -> Markup {
        let top = self.values.iter().copied().chain(self.quota).max().unwrap_or(0);
        let height = |value: u64| (value as f64 / top.max(1) as f64 * 98.0).max(1.0);
        let width = self.dates.len() * 10;
        html! {
            section.card {
                header { h2 { (self.title) } p.hint { (self.note) } }
                svg.bars viewBox={ "0 0 " (width) " 100" } preserveAspectRatio="none"
                    role="img" aria-label={ "Chart: " (self.title) } {
                    @for (index, (date, &value)) in self.dates.iter().zip(self.values).enumerate() {
                        rect.none[value == 0].over[self.quota.is_some_and(|quota| value >= quota)]
                            x=(index * 10 + 1) y=(100.0 - height(value)) width="8" height=(height(value)) {
                            title { (date) ": " ((self.write)(value)) }
                        }
                    }
                    @if let Some(y) = self.quota.map(|quota| 100.0 - height(quota)) {
                        line x1="0" x2=(width) y1=(y) y2=(y) { title { "Quota" } }
                    }
                }
                footer.hint { @for date in [self.dates.first(), self.dates.last()].into_iter().flatten() { span { (date) } } }
            }
        }
    }
}
