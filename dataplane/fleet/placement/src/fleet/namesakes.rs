//! Finds the server for a request about one of the databases that have had a name.
//!
//! Those databases may be in different groups, so the name's present holder cannot answer for all of them.
//! The owner chain names the group of most. A purge deletes that chain, a chain does not name the heir of a
//! group that has ended or was taken over, and no chain has times, so the fleet's listing decides the rest.
//!
//! INVARIANT: a database that an unreachable group may have is not reported as missing. Tested by
//! `an_earlier_database_of_a_name_is_found_in_its_own_group`.

use super::listing::Listing;
use crate::Error;
use orion_api::admin::{Database, DatabaseState, ListDatabases};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName};
use orion_engine::node::{DatabaseInfo, Hosted, Node};
use orion_raft::peer::Redirect;
use orion_session::directory::Need;
use std::sync::Arc;

/// Where a database is.
pub(super) enum Found {
    Here,
    At(Redirect),
    /// No group of the fleet knows it.
    Nowhere,
    /// A group that does not answer may have it.
    Unsure(Error),
}

/// The search for one request, with its client's token.
pub(super) struct Namesakes<'a> {
    pub node: &'a Node,
    pub listing: Listing<'a>,
    pub need: Need,
}

impl Namesakes<'_> {
    /// Finds the database with this id, also if it was dropped or purged. Its name, if known, narrows the search.
    ///
    /// INVARIANT: the server that has a database or its tombstone never passes the request on, so two servers cannot
    /// send it back and forth. Tested by `a_tombstone_is_found_after_its_lost_group_has_returned`.
    pub async fn with_id(&self, id: DatabaseId, name: Option<&DatabaseName>) -> Result<Found, Error> {
        let has_it = |hosted: &Arc<Hosted>| {
            let group = &hosted.group;
            let is_live = group.superseded().is_none() && !group.catalog.has_ended();
            is_live
                && group
                    .catalog
                    .get(id)
                    .is_some_and(|own| own.holds_name() || own.is_dropped())
        };
        if self.node.hosted().iter().any(has_it) {
            return Ok(Found::Here);
        }
        match self.listing.fleet.directory.route_to_id(id, self.need).await? {
            Some(to) => Ok(Found::At(to)),
            None => self.listed(name, |database| database.id == id).await,
        }
    }

    /// Finds the database that had the name at this time.
    pub async fn at_time(&self, name: &DatabaseName, time_ms: u64) -> Result<Found, Error> {
        let had_name = |created_at_ms: u64, dropped_at_ms: Option<u64>| {
            (created_at_ms..=dropped_at_ms.unwrap_or(u64::MAX)).contains(&time_ms)
        };
        let is_meant = |info: &DatabaseInfo| {
            info.moved_at_ms.is_none() && had_name(info.created_at_ms, info.dropped_at_ms)
        };
        if self.node.named(name.as_str()).iter().any(is_meant) {
            return Ok(Found::Here);
        }
        let is_meant = |database: &Database| had_name(database.created_at_ms, database.deleted_at_ms);
        self.listed(Some(name), is_meant).await
    }

    /// Finds the database of a name that was dropped last.
    pub async fn last_dropped(&self, name: &DatabaseName) -> Result<Found, Error> {
        match self.listing.fleet.directory.last_dropped(name).await? {
            Some(id) => self.with_id(id, Some(name)).await,
            None => Ok(Found::Nowhere),
        }
    }

    async fn listed(
        &self,
        name: Option<&DatabaseName>,
        is_meant: impl Fn(&Database) -> bool,
    ) -> Result<Found, Error> {
        let mut query = ListDatabases {
            include_deleted: true,
            partial: true,
            prefix: name.map(|name| format!("{name},")),
            ..ListDatabases::default()
        };
        let mut missing = Vec::new();
        loop {
            let page = self.listing.page(query.clone()).await?;
            let mut kept = page
                .databases
                .iter()
                .filter(|it| it.state != DatabaseState::Released);
            if let Some(database) = kept.find(|database| is_meant(database)) {
                let directory = &self.listing.fleet.directory;
                let to = directory.route_to_group(&database.group, self.need).await?;
                return Ok(to.map_or(Found::Here, Found::At));
            }
            missing.extend(page.missing_groups);
            query.after = page.next;
            if query.after.is_none() {
                break;
            }
        }
        match missing.first().map(GroupName::as_str) {
            None => Ok(Found::Nowhere),
            Some(group) => {
                let of_name = name
                    .map(|name| format!(" of the name \"{name}\""))
                    .unwrap_or_default();
                let message = format!(
                    "group \"{group}\" does not answer, and may have that database{of_name}; nothing was done"
                );
                Ok(Found::Unsure(Error::new(Code::Unavailable, message)))
            }
        }
    }
}
