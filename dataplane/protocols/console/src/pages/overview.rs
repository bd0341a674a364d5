//! The start page: headline figures, the charts, and the health of each group.

use super::groups;
use crate::chart::{Series, chart};
use crate::error::Error;
use crate::extract::Admin;
use crate::layout::Page;
use crate::sample::Sample;
use crate::sampler::Interval;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{card, database_url, figure, optional, table};
use crate::{ROOT, Shared, format};
use axum::response::{IntoResponse, Redirect, Response};
use maud::{Markup, html};
use orion_api::admin::{Group, OperationStatus, Status};
use std::collections::BTreeSet;

pub(crate) async fn show(console: Shared, user: User) -> Result<Response, Error> {
    let admin = match &user.scope {
        Scope::Admin => Admin::verify(user).await?,
        Scope::Databases(names) if names.len() == 1 => {
            return Ok(Redirect::to(&database_url(&names[0], "")).into_response());
        }
        _ => return Ok(Redirect::to(&format!("{ROOT}/databases")).into_response()),
    };
    let Status {
        groups,
        moves,
        missing_groups,
        ..
    } = admin.0.client.status().await?;
    let nodes = BTreeSet::from_iter(
        groups
            .iter()
            .flat_map(|group| &group.members)
            .map(|member| member.node),
    );
    let running = moves.iter().filter(|it| it.status == OperationStatus::Running);
    let content = html! {
        (groups::missing(&missing_groups))
        dl.figures {
            (figure("Databases", format::count(groups.iter().map(|group| group.databases).sum())))
            (figure("Groups", groups.len()))
            (figure("Nodes", nodes.len()))
            (figure("Running moves", running.count()))
        }
        (charts(&console.sampler.watch(&admin))?)
        (card("Groups", group_table(&groups)))
    };
    Ok(Page::new("Overview", content).live().into_response())
}

fn charts(intervals: &[Interval]) -> Result<Markup, Error> {
    let newest = intervals.last();
    let age = |interval: &Interval| newest.map_or(0.0, |newest| (newest.end - interval.end).as_secs_f64());
    let series = |name, value: &dyn Fn(&Interval) -> Option<f64>| Series {
        name,
        points: intervals.iter().map(|it| (age(it), value(it))).collect(),
    };
    let rate = |name, count: fn(&Sample) -> f64| {
        series(name, &|it| Some(count(&it.increase) / it.length.as_secs_f64()))
    };
    let rates = [
        rate("Reads", |it| it.reads),
        rate("Writes", |it| it.writes),
        rate("Errors", |it| it.errors),
    ];
    let latencies = [("p50", 0.5), ("p99", 0.99)]
        .map(|(name, quantile)| series(name, &|it| it.increase.commit_ms(quantile)));
    Ok(html! {
        .charts {
            (chart("Operations per second", &rates, format::decimal)?)
            (chart("Commit latency", &latencies, format::milliseconds)?)
            p.hint {
                @match newest {
                    Some(newest) => {
                        "Measured on " (format::counted(newest.nodes, "node")) " of the server that answers, while this page is in use."
                    }
                    None => "Collecting the first samples…",
                }
            }
        }
    })
}

fn group_table(groups: &[Group]) -> Markup {
    let rows = html! {
        @for group in groups {
            @let lags = group.members.iter().filter_map(|member| groups::lag(group, member));
            tr {
                td { a href={ (ROOT) "/groups" } { (group.name) } }
                td { (groups::health(group)) }
                td { code { (optional(group.leader.map(|id| id.to_string()))) } }
                td.number { (group.members.len()) }
                td.number { (format::count(group.databases)) }
                td.number { (optional(lags.max().map(format::count))) }
            }
        }
    };
    table(
        &[
            "Group",
            "Health",
            "Leader",
            "#Members",
            "#Databases",
            "#Largest lag (entries)",
        ],
        rows,
        "This node has no groups.",
    )
}
