//! Brings the readings of the members' meters into their group's log.
//!
//! The leader collects them: periodically, before it answers a question about usage, and before a database
//! leaves. A member that stops sends its readings itself. A reading may be logged any number of times.

use crate::{Call, Members};
use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use orion_api::DatabaseId;
use orion_api::admin::TENANT_FORMAT;
use orion_core::contention;
use orion_core::entry::{AddUsage, Kind, Report};
use orion_engine::node::Node;
use orion_group::group::{self, Group};
use prost::Message;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The route between members. The group's name follows, and for the readings of one database its id.
pub const ROUTE: &str = "/_orion/usage";

/// The size limit of a member's readings. Each takes about 60 bytes.
pub const READINGS_BYTES_MAX: usize = 64 << 20;

/// A crash loses what a member has counted in this time.
const INTERVAL: Duration = Duration::from_secs(30);

/// How long a member has for its readings, unless a move is waiting.
pub const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);

/// LIMIT: of one entry, which is applied at once.
const REPORTS_MAX: usize = 2000;

/// How long a database that leaves waits for the reads that are still running.
const LAST_READS: Duration = Duration::from_millis(100);

/// Lets the last reads of a database that is no longer served end, because nothing counts them later.
pub async fn await_last_reads(group: &Group, only: Option<DatabaseId>) {
    let leaving = only
        .and_then(|id| group.catalog.get(id))
        .filter(|it| !it.is_active());
    let began = Instant::now();
    while leaving.as_ref().is_some_and(|it| it.is_counting()) && began.elapsed() < LAST_READS {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

fn own_reports(group: &Group, only: Option<DatabaseId>) -> Vec<Report> {
    contention::block_in_place_if(only.is_none() && group.catalog.served() > REPORTS_MAX, || {
        let databases = only.map_or_else(|| group.catalog.all(), |id| Vec::from_iter(group.catalog.get(id)));
        let present = databases.iter().filter(|it| it.destination.load().is_none());
        present
            .filter_map(|database| database.report(group.node))
            .collect()
    })
}

/// This member's new readings, as it sends them to the leader.
pub fn readings(group: &Group, only: Option<DatabaseId>) -> Bytes {
    let reports = own_reports(group, only);
    AddUsage { at_ms: 0, reports }.encode_to_vec().into()
}

fn reports_in(readings: Bytes) -> Vec<Report> {
    AddUsage::decode(readings).unwrap_or_default().reports
}

/// Logs the [`readings`] that another member has sent.
pub async fn accept(group: &Group, readings: Bytes) -> Result<(), group::Error> {
    log(group, reports_in(readings)).await
}

async fn log(group: &Group, reports: Vec<Report>) -> Result<(), group::Error> {
    if group.catalog.format_level() < TENANT_FORMAT || group.catalog.has_ended() {
        return Ok(());
    }
    for reports in reports.chunks(REPORTS_MAX).map(<[_]>::to_vec) {
        group
            .write(Kind::AddUsage(AddUsage {
                // A time that is too late would remove the older periods, and end the month.
                at_ms: group.pages.bases.clock().earliest_ms(),
                reports,
            }))
            .await?;
    }
    Ok(())
}

/// On the leader: logs the readings of all members that answer in time, for one database or for all.
pub fn collect<'a>(
    node: &'a Arc<Node>,
    group: &'a Group,
    only: Option<DatabaseId>,
    timeout: Duration,
) -> BoxFuture<'a, Result<(), group::Error>> {
    Box::pin(async move {
        if group.catalog.format_level() < TENANT_FORMAT {
            return Ok(());
        }
        let database = only.map(|id| format!("/{id}")).unwrap_or_default();
        let call = Call {
            route: &format!("{ROUTE}/{}{database}", group.name),
            caller: None,
            body: None,
            reply_bytes_max: READINGS_BYTES_MAX,
        };
        let members = Members::of(node);
        let others = group
            .reachable()
            .into_iter()
            .filter(|member| *member != group.node);
        let replies =
            join_all(others.map(|member| tokio::time::timeout(timeout, members.ask(member, &call)))).await;
        await_last_reads(group, only).await;
        let mut reports = own_reports(group, only);
        reports.extend(
            replies
                .into_iter()
                .filter_map(|reply| reply.ok()??.ok())
                .flat_map(reports_in),
        );
        log(group, reports).await
    })
}

/// Collects for the groups that this node leads. Never returns.
pub fn keep_collecting(node: Arc<Node>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let led = Vec::from_iter(node.groups.live().into_iter().filter(|group| group.serves()));
            // After a failure, the next readings include these.
            let collect = |group| tokio::time::timeout(INTERVAL, collect(&node, group, None, MEMBER_TIMEOUT));
            join_all(led.iter().map(|group| collect(group))).await;
        }
    })
}

/// Has the readings of a node that stops logged, if a leader answers soon.
pub fn hand_in(node: &Arc<Node>) -> BoxFuture<'_, ()> {
    let of_group = async move |group: Arc<Group>| {
        if group.serves() {
            // The other members may be stopping too.
            let _ = collect(node, &group, None, MEMBER_TIMEOUT / 8).await;
        } else if let (Some(leader), body) = (group.leader(), readings(&group, None))
            && !body.is_empty()
        {
            let route = &format!("{ROUTE}/{}", group.name);
            let call = Call {
                route,
                caller: None,
                body: Some(body),
                reply_bytes_max: 1 << 10,
            };
            Members::of(node).ask(leader, &call).await;
        }
    };
    Box::pin(async move {
        let all = join_all(node.groups.live().into_iter().map(of_group));
        let _ = tokio::time::timeout(MEMBER_TIMEOUT / 2, all).await;
    })
}
