//! A fleet: groups of one root that serve each other's databases, and place them by themselves.
//!
//! No process coordinates a fleet. Each leader writes a report to the object store (`reporter`), and every
//! decision is a pure function of those reports ([`admin::place`], `rebalancer`). Each leader starts only the
//! planned moves of its own databases, so groups need no credentials for each other.
//!
//! [`Directory`] routes SQL requests, and `routes` those of the admin API.

mod arrivals;
mod growth;
mod listing;
mod namesakes;
mod placed;
mod rebalancer;
mod reporter;
mod routes;
#[cfg(test)]
mod tests;

pub(crate) use arrivals::announce;
pub use placed::pinned_at_creation;
pub(crate) use reporter::{rebalance, report};

use crate::{Error, Placement};
use http::{HeaderMap, Request, header};
use orion_api::admin::{self, FleetGroup, Rebalance};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseName, GroupName};
use orion_core::clock::now_ms;
use orion_core::error_chain;
use orion_core::thread_safe::{apply, thread_safe};
use orion_engine::node::{Hosted, Node};
use orion_raft::peer::Redirect;
use orion_session::directory::{Asker, Directory, Need};
use orion_session::forward::Relays;
use orion_storage::owner::Reports;
use orion_web::Body;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// How long another group or the store may take before a request goes on without it.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);

/// LIMIT: the size of another group's reply.
const REPLY_BYTES_MAX: usize = 16 << 20;

/// How a server takes part in its fleet.
#[derive(Clone, Debug)]
pub struct FleetSettings {
    /// The name of the fleet.
    pub name: String,
    /// The URL at which other groups reach this server, if that is not its listen address.
    pub url: Option<String>,
    /// The time between two reports of a group.
    pub interval: Duration,
    /// The settings at the start.
    pub live: FleetLive,
}

/// The settings that can change while a server runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetLive {
    /// Additional CA certificates to trust for other groups (PEM).
    pub ca: Option<String>,
    /// What its groups do with the rebalancer's plan.
    pub rebalance: Rebalance,
    /// The size of the databases at which each of its groups counts as full.
    pub capacity_bytes: Option<u64>,
    /// Where a drain moves the databases of its groups.
    pub drain_to: DrainTo,
}

/// Where a drain moves the databases of a group that has standby targets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DrainTo {
    /// To those targets.
    #[default]
    Standbys,
    /// To all other groups of its region.
    Fleet,
}

/// One node's view of its fleet.
#[apply(thread_safe!)]
pub struct Fleet {
    /// Finds the databases of other groups.
    pub directory: Arc<Directory>,
    settings: FleetSettings,
    pub(crate) live: parking_lot::Mutex<FleetLive>,
    url: String,
    reports: Reports,
    relays: Relays,
    known: parking_lot::Mutex<Known>,
    /// Held while the reports are read.
    reading: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Known {
    groups: Vec<FleetGroup>,
    /// When the last attempt to read them began, once one has succeeded.
    read_at: Option<Instant>,
}

impl Fleet {
    /// `listen_url` is the URL of the node's listen address. Sends nothing.
    pub fn new(node: &Node, settings: FleetSettings, listen_url: String) -> Fleet {
        let (chains, name) = (node.home.chains.clone(), &settings.name);
        let reports = chains.reports(name);
        let directory = Directory::new(chains, name, Arc::clone(&node.groups), settings.live.ca.clone());
        let directory = Arc::new(directory);
        Fleet {
            relays: Relays::new(Some(Arc::clone(&directory))),
            url: settings.url.clone().unwrap_or(listen_url),
            live: settings.live.clone().into(),
            known: parking_lot::Mutex::default(),
            reading: tokio::sync::Mutex::default(),
            directory,
            reports,
            settings,
        }
    }

    /// The name that its groups share.
    pub fn name(&self) -> &str {
        &self.settings.name
    }

    /// The time between two reports of a group.
    pub fn interval(&self) -> Duration {
        self.settings.interval
    }

    /// The groups that have databases or can get some, by reports that are about `age` old at most.
    pub async fn working_groups(&self, age: Duration) -> Result<Vec<GroupName>, Error> {
        let groups = self.groups(age).await?.into_iter();
        Ok(groups
            .filter(|group| !group.is_emptied())
            .map(|group| group.name)
            .collect())
    }

    /// Applies settings that were reloaded.
    pub fn reload(&self, live: FleetLive) {
        self.directory.trust(live.ca.clone());
        *self.live.lock() = live;
    }

    /// The reports, read about `age` ago at most. While the store is out, the last ones that were read.
    ///
    /// INVARIANT: what every leader does periodically asks for an age of an interval or more, and so reads the
    /// digest. Tested by `the_reads_of_reports_grow_with_the_groups_and_not_with_their_square`.
    pub(crate) async fn groups(&self, age: Duration) -> Result<Vec<FleetGroup>, Error> {
        let (asked_at, _one) = (Instant::now(), self.reading.lock().await);
        let read_at = self.known.lock().read_at;
        if read_at.is_none_or(|at| at + age < asked_at) {
            let began = Instant::now();
            let read = async {
                match age >= self.settings.interval {
                    // The slack lets one leader renew the digest before all readers find it too old.
                    true => self.reports.recent(age + age / 2).await,
                    false => Ok((self.reports.all().await?, Duration::ZERO)),
                }
            };
            let read = timeout(PEER_TIMEOUT, read).await;
            let mut known = self.known.lock();
            match read {
                Ok(Ok((groups, elapsed))) => {
                    known.groups = groups;
                    known.read_at = Some(
                        began
                            .checked_sub(elapsed.saturating_sub(age / 2))
                            .unwrap_or(began),
                    );
                }
                _ if read_at.is_some() => known.read_at = Some(Instant::now()),
                Ok(Err(error)) => return Err(unreadable(&error)),
                Err(error) => return Err(unreadable(&error)),
            }
        }
        Ok(self.known.lock().groups.clone())
    }

    /// Renews the digest if `group` is the first of those whose leaders read it in every interval.
    async fn share_reports(&self, group: &GroupName) {
        let recent_ms = now_ms().saturating_sub(3 * self.settings.interval.as_millis() as u64);
        let reads =
            |report: &&FleetGroup| report.rebalance == Rebalance::Auto && report.reported_at_ms >= recent_ms;
        let is_first =
            (self.known.lock().groups.iter().find(reads)).is_some_and(|first| first.name == *group);
        if is_first {
            // After a failure, the next reader renews it.
            let _ = timeout(PEER_TIMEOUT, self.reports.recent(Duration::ZERO)).await;
        }
    }

    /// The groups and the plan.
    pub(crate) async fn describe(&self, age: Duration) -> Result<admin::Fleet, Error> {
        let reports = self.groups(age).await?;
        let groups = Vec::from_iter(reports.iter().map(|group| self.judge(group, &reports)));
        let plan = rebalancer::plan(&groups);
        let interval_ms = self.settings.interval.as_millis() as u64;
        // The reports may have been read that long ago, which does not make their groups silent.
        let read_ms = now_ms().saturating_sub(age.as_millis() as u64);
        Ok(admin::Fleet {
            name: self.settings.name.clone(),
            waiting: rebalancer::waiting(&reports, read_ms, interval_ms).filter(|_| !plan.is_empty()),
            full_in_days: growth::full_in_days(&groups),
            interval_ms: Some(interval_ms),
            groups,
            plan,
        })
    }

    /// In how many days the fleet is full, if this node has read the reports lately, as every leader does.
    pub fn full_in_days(&self) -> Option<f64> {
        let known = self.known.lock();
        known
            .read_at
            .filter(|at| at.elapsed() < 2 * reporter::WINDOW * self.settings.interval)?;
        growth::full_in_days(&known.groups)
    }

    /// Removes a group's report.
    pub(crate) async fn forget(&self, group: &GroupName) -> Result<(), Error> {
        self.reports
            .delete(group)
            .await
            .map_err(|error| unreadable(&error))?;
        self.known.lock().groups.retain(|known| known.name != *group);
        Ok(())
    }

    /// Like [`Fleet::choose`], and counts the database in that group until the reports are read again.
    fn place(&self, region: Option<&str>, wanted: impl Fn(&FleetGroup) -> bool) -> Result<GroupName, String> {
        let chosen = self.choose(region, wanted)?;
        let mut known = self.known.lock();
        let counted = known.groups.iter_mut().filter(|group| group.name == chosen);
        counted.for_each(|group| group.databases += 1);
        Ok(chosen)
    }

    /// Chooses a group among those that are `wanted`, by the reports that were last read.
    pub(crate) fn choose(
        &self,
        region: Option<&str>,
        wanted: impl Fn(&FleetGroup) -> bool,
    ) -> Result<GroupName, String> {
        let all = &self.known.lock().groups;
        let groups = Vec::from_iter(all.iter().filter(|it| wanted(it)).map(|it| self.judge(it, all)));
        Ok(admin::place(&groups, region, rand::random())?.name.clone())
    }

    /// Closes a group that does not answer, or that does not fit among `all`.
    fn judge(&self, group: &FleetGroup, all: &[FleetGroup]) -> FleetGroup {
        let age = Duration::from_millis(now_ms().saturating_sub(group.reported_at_ms));
        // Without the store no group can report, and none could create a database either.
        let is_silent = age > 6 * self.settings.interval || self.directory.is_unreachable(&group.name);
        let silence = is_silent.then(|| "it does not answer".to_owned());
        FleetGroup {
            closed: (group.closed.clone()).or_else(|| misfit(group, all)).or(silence),
            ..group.clone()
        }
    }

    /// Sends a request to another group, and parses its reply.
    async fn call<T: DeserializeOwned>(&self, to: &Redirect, request: Request<Body>) -> Result<T, Error> {
        let failed = |why: &dyn std::fmt::Display| {
            Error::new(
                Code::Unavailable,
                format!("group \"{}\" does not answer: {why}", to.group),
            )
        };
        let exchange = async {
            let reply = self.relays.send(to, request).await.map_err(|why| failed(&why))?;
            let is_success = reply.status().is_success();
            let body = orion_web::to_bytes(reply.into_body(), REPLY_BYTES_MAX).await;
            let body = body.map_err(|why| failed(&why))?;
            if is_success {
                return serde_json::from_slice(&body).map_err(|why| failed(&why));
            }
            let error: ErrorBody = serde_json::from_slice(&body).map_err(|why| failed(&why))?;
            Err(Error::new(
                Code::from_name(&error.code).unwrap_or(Code::Internal),
                error.error,
            ))
        };
        timeout(PEER_TIMEOUT, exchange).await.unwrap_or_else(|why| {
            self.directory.note_unreachable(to);
            Err(failed(&why))
        })
    }

    /// Reads from another group's admin API, with the token in a client's `headers`.
    async fn get<T: DeserializeOwned>(
        &self,
        to: &Redirect,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<T, Error> {
        let mut request = Request::get(format!("{}{path}", admin::ROOT));
        if let Some(token) = headers.get(header::AUTHORIZATION) {
            request = request.header(header::AUTHORIZATION, token);
        }
        let request = request.body(Body::empty());
        self.call(
            to,
            request.map_err(|why| Error::new(Code::InvalidRequest, why.to_string()))?,
        )
        .await
    }
}

impl Placement {
    /// Makes this node's groups part of a fleet. Call it once, before [`Placement::run`].
    pub fn join(&self, fleet: Arc<Fleet>) {
        self.fleet.get_or_init(|| fleet);
    }

    /// The fleet, if the node is in one.
    pub fn fleet(&self) -> Option<&Arc<Fleet>> {
        self.fleet.get()
    }

    /// The group on other servers of the fleet that has the database `name`, or else that is called `group`.
    pub async fn elsewhere(
        &self,
        name: Option<&DatabaseName>,
        group: &str,
    ) -> Result<Option<Redirect>, Error> {
        let Some(Fleet { directory, .. }) = self.fleet().map(|fleet| &**fleet) else {
            return Ok(None);
        };
        let group = match name {
            Some(name) => directory.holder(name, Asker::Unlimited).await?,
            None => group.parse().ok(),
        };
        match group {
            Some(group) => Ok(directory.route_to_group(&group, Need::Known).await?),
            None => Ok(None),
        }
    }

    /// The group of this node for a new database whose request names none. All members choose the same one,
    /// so that the request finds its leader.
    pub fn group_for(&self, name: &DatabaseName, region: Option<&str>) -> Result<Arc<Hosted>, Error> {
        let Some(fleet) = self.fleet() else {
            return match region {
                Some(_) => Err(no_fleet()),
                None => Ok(self.node.default_group()),
            };
        };
        let own = Vec::from_iter(
            self.node
                .hosted()
                .iter()
                .map(|hosted| self.summary(fleet, hosted)),
        );
        match admin::place(&own, region, placed::hash(name.as_str())) {
            Ok(group) => self.hosted(&group.name),
            // That group gives the reason, unless the database exists.
            Err(_) if region.is_none() || self.node.get(name.as_str()).is_ok() => {
                Ok(self.node.default_group())
            }
            Err(why) => Err(Error::new(Code::Quota, why)),
        }
    }
}

/// Why a database would be less protected in `group` than in the others, or out of reach of their tokens.
///
/// INVARIANT: in a fleet that requires tokens, the placer never chooses a group that does not. Tested by
/// `a_group_without_tokens_gets_no_database_of_a_fleet_with_tokens`.
fn misfit(group: &FleetGroup, all: &[FleetGroup]) -> Option<String> {
    let others = || all.iter().filter(|other| other.name != group.name);
    if let Some(other) = others().find(|other| other.requires_tokens && !group.requires_tokens) {
        return Some(format!(
            "it does not require tokens, and group \"{}\" does",
            other.name
        ));
    }
    if let Some(other) = others().find(|other| other.uses_tls && !group.uses_tls) {
        return Some(format!("it does not use TLS, and group \"{}\" does", other.name));
    }
    // Of groups that share no key, the one with the most databases is taken to be right.
    let with_keys = all.iter().filter(|other| !other.token_keys.is_empty());
    let largest = with_keys.max_by_key(|other| other.databases)?;
    let has_key = group
        .token_keys
        .iter()
        .any(|key| largest.token_keys.contains(key));
    (!has_key && largest.name != group.name)
        .then(|| format!("it has none of the token keys of group \"{}\"", largest.name))
}

fn no_fleet() -> Error {
    let message = "this server is in no fleet; set `fleet.name` in its configuration";
    Error::new(Code::InvalidRequest, message)
}

fn unreadable(error: &(dyn std::error::Error + 'static)) -> Error {
    let message = format!(
        "the fleet's reports are not available: {}",
        error_chain::text(error)
    );
    Error::new(Code::Unavailable, message)
}
