//! Query insights: the statements of a database, the costliest first.

use crate::error::Error;
use crate::extract::{Database, Form};
use crate::format;
use crate::layout::Page;
use crate::widgets::{Paged, Pager, Tone, badge, card, notice, table};
use maud::{Markup, html};
use orion_api::Code;
use orion_api::insights::{Insights, StatementInsight};

pub(crate) async fn show(database: Database, Form(Paged { page }): Form<Paged>) -> Result<Page, Error> {
    let content = match database.client.insights().await {
        // The request may have been forwarded to a server of an older release.
        Err(error) if error.code() == Some(Code::NotFound) => notice(
            Tone::Warn,
            "The server of this database does not offer query insights.",
        ),
        insights => report(&insights?, page),
    };
    Ok(Page::of_database(&database.name, "Insights", content))
}

fn report(insights: &Insights, page: Option<usize>) -> Markup {
    let pager = Pager::new(page, insights.statements.len());
    let all_ms = insights.statements.iter().map(|it| it.total_ms).sum();
    let rows = html! { @for statement in &insights.statements[pager.range()] { (row(statement, all_ms)) } };
    let headings = [
        "Statement",
        "#Total time",
        "#Calls",
        "#Rows",
        "#p50",
        "#p99",
        "#Full scans",
        "#Errors",
        "#Conflicts",
    ];
    html! {
        @if insights.sample_rate == 0.0 {
            (notice(
                Tone::Warn,
                "Query insights are off. Set insights.sample_rate above 0 in the server's configuration.",
            ))
        } @else if insights.sample_rate < 1.0 {
            @let percent = format::decimal(insights.sample_rate * 100.0);
            (notice(Tone::Info, html! { "The figures are estimated from " (percent) " % of the statements." }))
        }
        @if !insights.unreachable_nodes.is_empty() {
            @let nodes = insights.unreachable_nodes.join(", ");
            (notice(Tone::Warn, html! {
                "These nodes did not answer, so their statements are missing: " (nodes)
            }))
        }
        (card("Statements by total time", table(&headings, rows, "No statement has been recorded yet.")))
        (pager.links(&[]))
    }
}

fn row(statement: &StatementInsight, all_ms: f64) -> Markup {
    let flagged =
        |tone, count| html! { @if count > 0 { (badge(tone, &format::count(count))) } @else { "0" } };
    html! {
        tr {
            td.wrap { code { (statement.statement) } p.hint { (statement.fingerprint) } }
            td.number {
                (format::milliseconds(statement.total_ms))
                progress value=(statement.total_ms) max=(all_ms) aria-label="Share of the total time" {}
            }
            td.number { (format::count(statement.calls)) }
            td.number { (format::count(statement.rows)) }
            td.number { (format::milliseconds(statement.p50_ms)) }
            td.number { (format::milliseconds(statement.p99_ms)) }
            td.number { (flagged(Tone::Warn, statement.full_scans)) }
            td.number { (flagged(Tone::Bad, statement.errors)) }
            td.number { (flagged(Tone::Warn, statement.conflicts)) }
        }
    }
}
