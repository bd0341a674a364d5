//! Reads a server's list of databases in each [`Way`] that it has, and checks a [`Listing`] against the
//! model.

use super::model::Model;
use orion_api::admin::ListDatabases;
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{DatabaseId, Value};
use std::collections::BTreeSet;

/// What a server has reported as its live databases.
#[derive(Clone)]
pub struct Listing {
    pub server: usize,
    pub way: Way,
    pub ids: Vec<DatabaseId>,
}

#[derive(Clone, Copy, Debug)]
pub enum Way {
    /// The admin API, with pages of this size.
    Pages(u32),
    /// A query of the system views.
    View(&'static str),
}

impl Way {
    pub const WHOLE: Way = Way::Pages(1000);

    pub const ALL: [Way; 5] = [
        Way::WHOLE,
        Way::Pages(3),
        Way::View("SELECT database_id FROM database_catalog WHERE state IN ('active', 'fenced')"),
        // It has a row for each member.
        Way::View(
            "SELECT database_id FROM (SELECT *, min(member_node_id) OVER (PARTITION BY group_id) AS first \
             FROM database_placement) WHERE member_node_id = first",
        ),
        Way::View("SELECT database_id FROM idempotency_metrics"),
    ];

    pub async fn read(self, server: usize, client: &Client) -> Result<Listing, Error> {
        let ids = match self {
            Way::Pages(limit) => pages(client, limit).await?,
            Way::View(sql) => view(client, sql).await?,
        };
        Ok(Listing {
            server,
            way: self,
            ids,
        })
    }
}

async fn pages(client: &Client, limit: u32) -> Result<Vec<DatabaseId>, Error> {
    let mut query = ListDatabases {
        limit: Some(limit),
        ..ListDatabases::default()
    };
    let mut ids = Vec::new();
    loop {
        let page = client.list_databases(&query).await?;
        ids.extend(page.databases.iter().map(|it| it.id));
        query.after = page.next;
        if query.after.is_none() {
            return Ok(ids);
        }
    }
}

async fn view(client: &Client, sql: &str) -> Result<Vec<DatabaseId>, Error> {
    let views = client.with_database("_orion");
    let result = views.execute(Statement::new(sql), &SqlOptions::default()).await?;
    let id = |value| match value {
        Value::Text(text) => text.parse().expect("an id"),
        other => panic!("{other:?} is no id"),
    };
    Ok(result.rows.into_iter().flatten().map(id).collect())
}

impl Listing {
    /// Why this cannot be the list at any time between two states of the model.
    pub fn problems(&self, before: &Model, after: &Model) -> Vec<String> {
        let (server, way) = (self.server, self.way);
        let (had, has) = (before.ids_on(server), after.ids_on(server));
        let new = &after.databases[before.databases.len()..];
        let (mut listed, mut problems) = (BTreeSet::new(), Vec::new());
        for id in &self.ids {
            if !listed.insert(id) {
                problems.push(format!("{way:?} has {id} twice"));
            }
            if !had.contains(id) && !has.contains(id) && new.iter().all(|it| it.id != *id) {
                problems.push(format!("{way:?} has {id}, which server {server} must not have"));
            }
        }
        let kept = after.live_on(server).filter(|it| had.contains(&it.id));
        let omitted = kept.filter(|it| !listed.contains(&it.id));
        problems.extend(omitted.map(|database| format!("{way:?} omits {database}")));
        problems
    }
}
