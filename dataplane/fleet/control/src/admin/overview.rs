//! The admin API's search and status. Each server answers for its own groups, and the one that was asked
//! merges them.

use super::NodeAdmin;
use crate::schemas::Located;
use async_trait::async_trait;
use futures::future::{join, join_all};
use http::{HeaderMap, header};
use orion_api::admin::{
    Controls, DatabaseOrder, DatabaseSearch, FoundDatabase, GetStatus, Group, OperationStatus, SchemaGroup,
    SchemaId, SearchDatabases, Selector, StandbyState, Status,
};
use orion_api::{Code, DatabaseId};
use orion_group::group::Database;
use orion_session::Members;
use orion_web::admin::{Admin, Error, OverviewAdmin};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

const LIMIT: u32 = 50;
const SCHEMA_AGE_MS: u64 = 10_000;

/// How long a reply waits for a group's leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);

/// LIMIT: what one server reports.
const EXAMPLES_MAX: usize = 20;
const SCHEMAS_MAX: usize = 1000;
const ENDED_MOVES_MAX: usize = 500;
const STANDBYS_MAX: usize = 1000;

#[async_trait]
impl OverviewAdmin for NodeAdmin {
    async fn search(&self, query: SearchDatabases, headers: &HeaderMap) -> Result<DatabaseSearch, Error> {
        let end = query.offset.saturating_add(query.limit.unwrap_or(LIMIT));
        if end > SearchDatabases::DEPTH_MAX {
            let message = format!(
                "a search shows its first {} databases; narrow it",
                SearchDatabases::DEPTH_MAX
            );
            return Err(Error::new(Code::InvalidRequest, message));
        }
        let of_server = SearchDatabases {
            offset: 0,
            limit: Some(end),
            local: true,
            ..query.clone()
        };
        let others = async {
            match query.local {
                true => Ok(Default::default()),
                false => {
                    self.placement
                        .ask_other_servers::<DatabaseSearch>(self, &of_server.path(), headers)
                        .await
                }
            }
        };
        let (own, others) = join(self.search_here(&query, end as usize), others).await;
        let (mut all, (others, missing_groups)) = (own?, others?);
        for other in others {
            all.total += other.total;
            all.size_bytes += other.size_bytes;
            all.unread += other.unread;
            all.databases.extend(other.databases);
            all.schemas.extend(other.schemas);
            all.groups.extend(other.groups);
        }
        all.databases
            .sort_by(|a, b| query.order.key(a).cmp(&query.order.key(b)));
        let mut seen = HashSet::new();
        all.databases.retain(|found| seen.insert(found.database.id));
        all.databases = all
            .databases
            .into_iter()
            .take(end as usize)
            .skip(query.offset as usize)
            .collect();
        all.schemas = merge(all.schemas.into_iter());
        all.groups.sort();
        Ok(DatabaseSearch {
            missing_groups,
            ..all
        })
    }

    async fn status(&self, query: GetStatus, headers: &HeaderMap) -> Result<Status, Error> {
        let (others, missing_groups) = match query.local {
            true => Default::default(),
            false => {
                self.placement
                    .ask_other_servers::<Status>(self, "/status?local=true", headers)
                    .await?
            }
        };
        let mut all = Status {
            missing_groups,
            ..self.status_here(headers).await?
        };
        for other in others {
            all.groups.extend(other.groups);
            all.moves.extend(other.moves);
            all.standbys.extend(other.standbys);
            all.standbys_total += other.standbys_total;
        }
        all.groups
            .sort_by(|a, b| (&a.name, Reverse(a.incarnation)).cmp(&(&b.name, Reverse(b.incarnation))));
        all.groups.dedup_by(|a, b| a.name == b.name);
        // Both groups of a move have a record of it, and the source's has more.
        all.moves
            .sort_by_key(|it| (it.id, it.recorded_by != it.source_group));
        all.moves.dedup_by_key(|it| it.id);
        all.moves.sort_by_key(|it| (it.created_at_ms, it.source_epoch));
        Ok(all)
    }
}

impl NodeAdmin {
    async fn status_here(&self, headers: &HeaderMap) -> Result<Status, Error> {
        let mut moves = self.node.operations();
        let first = moves.len().saturating_sub(ENDED_MOVES_MAX);
        let mut index = 0..;
        moves.retain(|it| index.next() >= Some(first) || it.status == OperationStatus::Running);
        let mut standbys = self.placement.current_standbys(None).await;
        let standbys_total = standbys.len() as u64;
        standbys.sort_by_key(|standby| standby.state == StandbyState::Fresh);
        standbys.truncate(STANDBYS_MAX);
        let groups = self
            .list_groups()
            .await?
            .groups
            .into_iter()
            .filter(|group| !group.ended);
        Ok(Status {
            groups: join_all(groups.map(|group| self.as_its_leader_sees(group, headers))).await,
            missing_groups: Vec::new(),
            moves,
            standbys,
            standbys_total,
        })
    }

    /// Only a group's leader knows the lag of its members. If the leader does not answer, this node's view
    /// stands in.
    async fn as_its_leader_sees(&self, local: Group, headers: &HeaderMap) -> Group {
        let leader = local.leader.filter(|id| *id != self.node.id());
        let Some(leader) = leader.and_then(|id| Members::of(&self.node).client(id)) else {
            return local;
        };
        let leader = leader.with_authorization(headers.get(header::AUTHORIZATION).cloned());
        let Ok(mut group) = leader.within(LEADER_TIMEOUT).get_group(&local.name).await else {
            return local;
        };
        group.troubles.retain(|problem| !local.troubles.contains(problem));
        group.troubles.extend(local.troubles);
        group
    }

    /// Searches this server's groups, and returns the first `count` databases.
    async fn search_here(&self, query: &SearchDatabases, count: usize) -> Result<DatabaseSearch, Error> {
        let selector = query
            .labels
            .as_deref()
            .map_or(Ok(Selector::default()), str::parse);
        let selector = selector.map_err(|why| Error::new(Code::InvalidRequest, format!("labels: {why}")))?;
        let parents = query
            .parents
            .as_deref()
            .map(|ids| ids.split(',').map(str::parse).collect())
            .transpose();
        let mut parents: Option<HashSet<DatabaseId>> =
            parents.map_err(|why| Error::new(Code::InvalidRequest, format!("parents: {why}")))?;
        // A branch records the id that its parent had when the branch was made.
        if let Some(ids) = &mut parents {
            let served = Vec::from_iter(ids.iter().filter_map(|id| self.node.served_by_id(*id)));
            ids.extend(served.iter().flat_map(|parent| parent.former_ids()));
        }
        let has_parent = |entry: &Database| {
            parents
                .as_ref()
                .is_none_or(|ids| entry.policy().parent().is_some_and(|id| ids.contains(&id)))
        };
        // A member without a leader shows what it knows.
        let _ = tokio::time::timeout(LEADER_TIMEOUT, self.node.databases.catch_up()).await;
        let (mut search, mut all) = (DatabaseSearch::default(), Vec::<Located>::new());
        for group in self
            .node
            .groups
            .live()
            .iter()
            .filter(|group| group.catalog.replaced_by().is_none())
        {
            search.groups.push(group.name.clone());
            if query.group.as_ref().is_none_or(|name| *name == group.name) {
                let entries = group
                    .catalog
                    .all()
                    .into_iter()
                    .filter(|entry| matches(query, &selector, entry) && has_parent(entry));
                all.extend(entries.map(|entry| (group.clone(), entry)));
            }
        }
        let age = Duration::from_millis(query.max_age_ms.unwrap_or(SCHEMA_AGE_MS).min(u32::MAX.into()));
        let needs_all_schemas = query.schemas || query.schema.is_some();
        if needs_all_schemas {
            search.unread = self.schemas.refresh(&all, age).await;
        }
        if let Some(wanted) = &query.schema {
            let is_wanted =
                |schema: &SchemaId| schema.fingerprint == *wanted || schema.version.as_ref() == Some(wanted);
            all.retain(|(_, entry)| {
                self.schemas
                    .get(entry.id)
                    .is_some_and(|schema| is_wanted(&schema))
            });
        }
        if query.schemas {
            search.schemas = self.group_by_schema(&all);
        }
        search.total = all.len() as u64;
        search.size_bytes = all
            .iter()
            .map(|(_, entry)| entry.published.load().extent.bytes())
            .sum();
        let mut keyed = Vec::from_iter(
            all.iter()
                .map(|it| (Reverse(self.number(query.order, &it.1)), &it.1.name, it)),
        );
        keyed.sort_by(|a, b| (a.0, a.1).cmp(&(b.0, b.1)));
        let first = Vec::from_iter(keyed.into_iter().take(count).map(|(.., located)| located.clone()));
        if !needs_all_schemas {
            self.schemas.refresh(&first, age).await;
        }
        search.databases = first.iter().filter_map(|(_, entry)| self.found(entry)).collect();
        Ok(search)
    }

    /// The number that [`DatabaseOrder::key`] will have.
    fn number(&self, order: DatabaseOrder, entry: &Database) -> u64 {
        let used = || entry.used_this_month(self.node.id());
        match order {
            DatabaseOrder::Name => 0,
            DatabaseOrder::Size => entry.published.load().extent.bytes(),
            DatabaseOrder::Created => entry.created_at_ms,
            DatabaseOrder::Requests => used().requests,
            DatabaseOrder::RowsRead => used().rows_read,
            DatabaseOrder::RowsWritten => used().rows_written,
        }
    }

    fn found(&self, entry: &Database) -> Option<FoundDatabase> {
        let used = entry.used_this_month(self.node.id());
        Some(FoundDatabase {
            database: self.database(self.find(&entry.name, |info| info.id == entry.id)?),
            requests: used.requests,
            rows_read: used.rows_read,
            rows_written: used.rows_written,
            schema: self.schemas.get(entry.id).as_deref().cloned(),
        })
    }

    /// The databases of each group are in the order of their names, so a group's first ones are its examples.
    fn group_by_schema(&self, all: &[Located]) -> Vec<SchemaGroup> {
        let of_group = |databases: &[Located]| {
            let mut groups = BTreeMap::new();
            for (entry, schema) in databases
                .iter()
                .filter_map(|(_, it)| Some((it, self.schemas.get(it.id)?)))
            {
                let group = groups.entry(schema).or_insert_with_key(|schema| SchemaGroup {
                    schema: SchemaId::clone(schema),
                    databases: 0,
                    examples: Vec::new(),
                });
                group.databases += 1;
                if group.examples.len() < EXAMPLES_MAX {
                    group.examples.push(entry.name.clone());
                }
            }
            groups.into_values()
        };
        merge(all.chunk_by(|a, b| a.0.name == b.0.name).flat_map(of_group))
    }
}

fn matches(query: &SearchDatabases, selector: &Selector, entry: &Database) -> bool {
    let (name, controls, none) = (entry.name.as_str(), entry.controls.load(), Controls::default());
    let controls = controls.as_deref().unwrap_or(&none);
    let parent = entry.policy().parent();
    entry.is_owned()
        && query
            .prefix
            .as_deref()
            .is_none_or(|prefix| name.starts_with(prefix))
        && query.text.as_deref().is_none_or(|text| name.contains(text))
        && query
            .blocked
            .is_none_or(|wanted| wanted == controls.block.is_some())
        && query.branches.is_none_or(|wanted| wanted == parent.is_some())
        && query.id.is_none_or(|id| entry.has_had(id))
        && selector.matches(&controls.labels)
}

/// Joins the groups of equal schemas, and puts the most frequent first.
fn merge(all: impl Iterator<Item = SchemaGroup>) -> Vec<SchemaGroup> {
    let mut groups = Vec::from_iter(all);
    groups.sort_by(|a, b| a.schema.cmp(&b.schema));
    groups.dedup_by(|more, kept| {
        let is_same = more.schema == kept.schema;
        if is_same {
            kept.databases += more.databases;
            kept.examples.append(&mut more.examples);
            kept.examples.sort();
            kept.examples.truncate(EXAMPLES_MAX);
        }
        is_same
    });
    groups.sort_by_key(|group| Reverse(group.databases));
    groups.truncate(SCHEMAS_MAX);
    groups
}
