//! Merges the servers' lists of databases into one.
//!
//! The servers answer at different times, so a moving database can be in two lists, or only in its source's
//! list as a tombstone. The latest epoch counts, and a tombstone makes this node ask the target again.
//!
//! INVARIANT: a database that moves once during a listing is in it exactly once. Tested by
//! `writers_use_one_address_while_the_fleet_changes`.

use super::Fleet;
use crate::Error;
use futures::future::{join, join_all};
use http::HeaderMap;
use orion_api::admin::{Database, DatabaseList, DatabaseState, FleetGroup, ListDatabases};
use orion_api::{Code, GroupName};
use orion_group::group::place;
use orion_raft::peer::Redirect;
use orion_session::directory::Need;
use orion_web::admin::Admin;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::time::Duration;

/// The default and the maximum number of databases in a page.
const PAGE: usize = 1000;

type Servers = BTreeMap<String, (Redirect, Vec<GroupName>)>;

/// One listing, on behalf of a client.
pub(super) struct Listing<'a> {
    pub fleet: &'a Fleet,
    pub admin: &'a dyn Admin,
    pub headers: &'a HeaderMap,
}

impl Listing<'_> {
    pub async fn page(&self, query: ListDatabases) -> Result<DatabaseList, Error> {
        let limit = query.limit.map_or(PAGE, |limit| (limit as usize).clamp(1, PAGE));
        let of_server = ListDatabases {
            include_deleted: true,
            local: true,
            ..query.clone()
        };
        // A group that has just joined may have databases. Later pages can rely on the first one.
        let age = if query.after.is_some() {
            self.fleet.settings.interval
        } else {
            Duration::ZERO
        };
        let mut groups = self.fleet.groups(age).await?;
        // The servers of a drained group may be gone.
        groups.retain(|group| query.include_deleted || !group.is_emptied());
        let (servers, mut missing) = self.other_servers(groups).await;
        let remote = join_all(servers.values().map(|(to, _)| self.ask(to, &of_server)));
        let (own, remote) = join(self.admin.list_databases(of_server.clone()), remote).await;
        let (mut pages, mut why) = (vec![own?], "a takeover is under way".to_owned());
        for ((_, groups), page) in servers.values().zip(remote) {
            match page {
                Ok(page) => pages.push(page),
                Err(error) => {
                    why = error.message;
                    missing.extend(groups.iter().cloned());
                }
            }
        }
        // Beyond the end of the shortest page, a server's databases are not known.
        let mut next = pages.iter().filter_map(|page| page.next.clone()).min();
        let mut merged = BTreeMap::new();
        pages
            .into_iter()
            .for_each(|page| merge(&mut merged, page.databases));
        merged.retain(|place, _| next.as_ref().is_none_or(|next| place <= next));
        let released = merged.values().filter(|it| it.state == DatabaseState::Released);
        for database in Vec::from_iter(released.filter(|it| !missing.contains(&it.group)).cloned()) {
            match self.ask_target(&database).await {
                Ok(found) => merge(&mut merged, found),
                Err(error) => {
                    why = error.message;
                    missing.push(database.group);
                }
            }
        }
        if !missing.is_empty() && !query.partial {
            let names = Vec::from_iter(missing.iter().map(GroupName::as_str)).join(", ");
            let message = format!("the list would lack the databases of these groups: {names} ({why})");
            return Err(Error::new(Code::Unavailable, message));
        }
        let is_live = |it: &Database| !matches!(it.state, DatabaseState::Released | DatabaseState::Dropped);
        let mut databases = Vec::from_iter(
            merged
                .into_values()
                .filter(|it| query.include_deleted || is_live(it)),
        );
        if databases.len() > limit {
            databases.truncate(limit);
            next = databases.last().map(|last| place(&last.name, last.id));
        }
        Ok(DatabaseList {
            databases,
            next,
            missing_groups: missing,
        })
    }

    /// Sends a GET to every other server. Also returns the groups that have not answered.
    pub async fn ask_all<T: DeserializeOwned>(&self, path: &str) -> Result<(Vec<T>, Vec<GroupName>), Error> {
        let groups = self.fleet.groups(Duration::ZERO).await?;
        let emptied = Vec::from_iter(
            groups
                .iter()
                .filter(|it| it.is_emptied())
                .map(|it| it.name.clone()),
        );
        let (servers, mut missing) = self.other_servers(groups).await;
        let asked = join_all(
            servers
                .values()
                .map(|(to, _)| self.fleet.get(to, path, self.headers)),
        )
        .await;
        let mut replies = Vec::new();
        for ((_, groups), reply) in servers.into_values().zip(asked) {
            match reply {
                Ok(reply) => replies.push(reply),
                Err(_) => missing.extend(groups),
            }
        }
        missing.retain(|group| !emptied.contains(group));
        Ok((replies, missing))
    }

    /// The other servers with their groups, by URL, and the groups that have no server now.
    async fn other_servers(&self, groups: Vec<FleetGroup>) -> (Servers, Vec<GroupName>) {
        let (mut servers, mut missing) = (Servers::new(), Vec::new());
        for group in groups {
            match self
                .fleet
                .directory
                .route_to_group(&group.name, Need::Known)
                .await
            {
                Ok(Some(to)) if to.group == group.name => servers
                    .entry(to.url.clone())
                    .or_insert((to, Vec::new()))
                    .1
                    .push(group.name),
                Ok(None) if self.admin.get_group(group.name.clone()).await.is_ok() => {}
                // The group is being taken over.
                _ => missing.push(group.name),
            }
        }
        (servers, missing)
    }

    async fn ask(&self, to: &Redirect, query: &ListDatabases) -> Result<DatabaseList, Error> {
        self.fleet.get(to, &query.path(), self.headers).await
    }

    /// What the target of a released database has of it now.
    async fn ask_target(&self, released: &Database) -> Result<Vec<Database>, Error> {
        // A list starts after its prefix, so that lacks the id's last digit.
        let mut prefix = place(&released.name, released.id);
        prefix.pop();
        let query = ListDatabases {
            include_deleted: true,
            local: true,
            prefix: Some(prefix),
            ..ListDatabases::default()
        };
        let list = match self
            .fleet
            .directory
            .route_to_group(&released.group, Need::Known)
            .await?
        {
            Some(to) => self.ask(&to, &query).await?,
            None => self.admin.list_databases(query).await?,
        };
        Ok(list.databases)
    }
}

/// A group and its heir have the same tombstone, and the purged one is the later.
fn merge(merged: &mut BTreeMap<String, Database>, databases: Vec<Database>) {
    let rank = |it: &Database| (it.epoch, it.deleted_at_ms.is_some(), it.purged_at_ms.is_some());
    for database in databases {
        let place = place(&database.name, database.id);
        if merged
            .get(&place)
            .is_none_or(|known| rank(known) < rank(&database))
        {
            merged.insert(place, database);
        }
    }
}
