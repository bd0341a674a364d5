//! Transactions and results that are too large for memory, at a small scale and with low thresholds.

mod commits;
mod limits;
mod results;
pub mod scale;

use crate::site::{Process, Root, Site, eventually, name};
use orion_api::client::Client;
use orion_api::{Value, admin};
use std::collections::BTreeSet;

/// A transaction of more than 16 pages is large.
pub const LOW: &str = "limits: {large_transaction_bytes: 65536}\n";

/// Changes every page of table `t`, and counts itself in each row.
pub const GROW: &str = "UPDATE t SET filler = randomblob(length(filler) + 1)";

/// How often [`GROW`] has run. Panics if only some of the rows show it.
async fn growth(site: &Site, database: &str) -> i64 {
    let sql =
        "SELECT iif(min(length(filler)) = max(length(filler)), min(length(filler)) - 300, 'torn') FROM t";
    let found = eventually("a read", async || site.sql(database, sql).await).await;
    let checked = site
        .sql(database, "PRAGMA integrity_check")
        .await
        .expect("checked");
    assert_eq!(checked, Value::Text("ok".into()));
    match found {
        Value::Integer(times) => times,
        other => panic!("{other:?}"),
    }
}

/// The numbers of the bases of a database that have objects.
fn bases(root: &Root, database: &admin::Database) -> BTreeSet<String> {
    let folder = format!("db/{}", database.id);
    let number = |file: std::path::PathBuf| {
        let mut below = file.strip_prefix(root.object(&folder)).ok()?.iter();
        let first = below.next()?.to_str()?;
        (below.next().is_some() && first.bytes().all(|it| it.is_ascii_digit())).then(|| first.to_owned())
    };
    root.files(&folder).into_iter().filter_map(number).collect()
}

fn client_of(node: &Process) -> Client {
    Client::new(&node.url, None).expect("a client")
}

/// The indexes of the leader and of a follower among the site's nodes.
async fn leader_and_follower(site: &Site) -> (usize, usize) {
    eventually("a leader", async || {
        for (index, node) in site.nodes.iter().enumerate() {
            let metrics = client_of(node).metrics().await;
            if metrics.is_ok_and(|it| it.raft[0].is_leader) {
                return Ok((index, (index + 1) % site.nodes.len()));
            }
        }
        Err(())
    })
    .await
}

async fn until_members_agree(site: &Site, database: &str) {
    eventually("all members have the same pages", async || {
        let mut sums = Vec::new();
        for node in &site.nodes {
            let sum = client_of(node).checksum(&name(database)).await;
            sums.push(
                sum.map(|it| (it.version, it.checksum))
                    .map_err(|it| it.to_string())?,
            );
        }
        sums.dedup();
        (sums.len() == 1).then_some(()).ok_or(format!("{sums:?}"))
    })
    .await;
}
