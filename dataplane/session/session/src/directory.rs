//! The [`Directory`] of a fleet finds the group that has a database, and that group's URL.
//!
//! The name chains and owner chains in the object store are the directory. This module only caches them. A
//! route is kept until a reply casts doubt on it, so known routes need no store. The owner checks the token
//! and the database's id, so a stale route costs a hop and never reaches another database.
//!
//! INVARIANT: a name is reported as missing only by a lookup that began after the request arrived. Only a
//! guess from a host name may rely on an earlier miss. Tested by `a_name_is_never_missing_after_its_create`.
//!
//! INVARIANT: lookups that find nothing new are limited by a budget. Tested by
//! `requests_for_missing_names_cost_few_requests_to_the_store`.

use crate::Error;
use crate::forward::{Relays, Verdict};
use arc_swap::ArcSwapOption;
use dashmap::DashMap;
use orion_api::{Code, DatabaseId, DatabaseName, Epoch, GroupName, Kind, Moment};
use orion_core::error_chain;
use orion_core::thread_safe::{apply, thread_safe};
use orion_core::token_bucket::TokenBucket;
use orion_engine::database::ForwardTo;
use orion_group::group::Groups;
use orion_raft::peer::Redirect;
use orion_storage::owner::{self, Cause, Chains, Incarnation, Owner, Reports};
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// LIMIT: the routes that a node remembers. Each takes about 200 bytes.
const ROUTES_MAX: usize = 250_000;

/// LIMIT: the guesses that a node remembers as missing.
const MISSES_MAX: usize = 1000;

/// A doubted route, an address or a missed guess is looked up at most once in this time.
const RECHECK: Duration = Duration::from_millis(500);

/// How long a lookup may take. A request with an earlier route then uses that.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a group counts as unreachable after a request has failed to reach it.
const UNREACHABLE_FOR: Duration = Duration::from_secs(10);

/// LIMIT: concurrent lookups. It also bounds how far they can overdraw a budget.
const LOOKUPS_AT_ONCE: usize = 64;

/// LIMIT: the takeovers in a row that a route follows.
const SUCCESSORS_MAX: usize = 4;

/// LIMIT: the epochs in other roots that a lookup skips to find the group that a database has left.
const FOREIGN_EPOCHS_MAX: usize = 16;

/// A group that forwards to another root relays every request, which casts doubt on its route only this
/// often.
const FORWARDER_RECHECK: Duration = Duration::from_secs(60);

/// Whose budget pays for a lookup that finds nothing new.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A client that may learn which names exist.
    Trusted,
    /// A client whose token only the database's owner can judge.
    Unknown,
    /// Nobody's.
    Unlimited,
}

/// How current a route must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Any route will do, unless it is in doubt.
    Known,
    /// The same, and a recent miss will do too.
    Guess,
    /// Another group has sent the request here, so two stale routes might form a loop.
    Recent,
}

/// Finds the databases of the other groups of a fleet.
#[apply(thread_safe!)]
pub struct Directory {
    chains: Chains,
    reports: Reports,
    local: Arc<Groups>,
    /// Additional CA certificates to trust (PEM).
    ca: ArcSwapOption<String>,
    routes: Cache<String, Checked<Owned>>,
    misses: Cache<String, Instant>,
    addresses: DashMap<GroupName, Checked<Address>>,
    /// When a request last failed to reach each group.
    unreachable: Mutex<HashMap<GroupName, Instant>>,
    /// By [`Asker`].
    budgets: [TokenBucket; 2],
    lookups: Semaphore,
    /// The groups that can have databases, and when they were read.
    groups: Mutex<Option<(Instant, Vec<GroupName>)>>,
    /// For the requests that go to all servers.
    pub(crate) relays: Relays,
}

#[derive(Clone)]
struct Checked<T> {
    value: T,
    at: Instant,
    is_doubted: bool,
}

impl<T> Checked<T> {
    fn now(value: T) -> Checked<T> {
        Checked {
            value,
            at: Instant::now(),
            is_doubted: false,
        }
    }

    fn is_due(&self, need: Need) -> bool {
        (self.is_doubted || need == Need::Recent) && self.at.elapsed() >= RECHECK
    }
}

#[derive(Clone, PartialEq, Eq)]
struct Owned {
    id: DatabaseId,
    group: GroupName,
    /// The incarnation of that group that owns the database. A route to a whole group has none.
    incarnation: Option<Incarnation>,
    /// Whether the database has moved from that group to another root, so that the group only forwards.
    has_left_root: bool,
}

#[derive(Clone)]
enum Address {
    Url(String),
    /// This incarnation of the group is lost, and that group takes its databases.
    Successor(Incarnation, GroupName),
    /// The group is not in the fleet.
    Outside,
}

impl Address {
    /// Whether this is about a lost group that has started again, and has got the database since.
    fn predates(&self, owned: &Owned) -> bool {
        matches!(self, Address::Successor(lost, _) if owned.incarnation.is_some_and(|owning| owning.0 > lost.0))
    }
}

impl Directory {
    /// Sends nothing.
    pub fn new(chains: Chains, fleet: &str, local: Arc<Groups>, ca: Option<String>) -> Directory {
        let budget = || TokenBucket::new(Duration::from_secs(10), Duration::from_secs(2));
        Directory {
            reports: chains.reports(fleet),
            chains,
            local,
            ca: ArcSwapOption::from_pointee(ca),
            routes: Cache::new(ROUTES_MAX),
            misses: Cache::new(MISSES_MAX),
            addresses: DashMap::new(),
            unreachable: Mutex::default(),
            budgets: [budget(), budget()],
            lookups: Semaphore::new(LOOKUPS_AT_ONCE),
            groups: Mutex::default(),
            relays: Relays::new(None),
        }
    }

    /// Replaces the additional CA certificates (PEM).
    pub fn trust(&self, ca: Option<String>) {
        self.ca.store(ca.map(Arc::new));
    }

    /// Where the requests for a database go. `name` may be its id. `None` unless another server of the fleet
    /// has it, or forwards its requests to another root.
    pub async fn route(&self, name: &str, need: Need, asker: Asker) -> Result<Option<Redirect>, Error> {
        // A route to this node or out of the fleet is no proof that the database is there.
        if let Some(known) = self.routes.get(name).filter(|known| !known.is_due(need))
            && let Some(redirect) = self.to(name, &known.value, need).await?
        {
            return Ok(Some(redirect));
        }
        let missed = self.misses.get(name).filter(|_| need == Need::Guess);
        if missed.is_some_and(|at| at.elapsed() < RECHECK) {
            return Ok(None);
        }
        // Meanwhile, and after a failure, other requests go by what was known.
        let before = self.routes.get(name);
        if let Some(before) = &before {
            let at = Instant::now();
            self.routes
                .insert(name.to_owned(), Checked { at, ..before.clone() });
        } else if missed.is_some() {
            self.misses.insert(name.to_owned(), Instant::now());
        }
        let owned = match (Box::pin(self.refresh(name, asker)).await, before) {
            (Ok(owned), _) => owned,
            (Err(_), Some(before)) => Some(before.value),
            (Err(_), None) if missed.is_some() => None,
            (Err(error), None) => return Err(error),
        };
        match owned {
            Some(owned) => self.to(name, &owned, need).await,
            None => {
                if need == Need::Guess {
                    self.misses.insert(name.to_owned(), Instant::now());
                }
                Ok(None)
            }
        }
    }

    /// Forgets the route of a name if it leads to another database than this one.
    pub(crate) fn expect(&self, name: &str, id: DatabaseId) {
        self.routes.remove_if(name, |known| known.value.id != id);
    }

    /// Where the requests about a database go, also if it was dropped. `None` also if its incarnation has ended. No
    /// record says which group has a tombstone then, and a group of the old name may be a new, empty one.
    pub async fn route_to_id(&self, id: DatabaseId, need: Need) -> Result<Option<Redirect>, Error> {
        let read = async {
            Ok(match self.chains.current(id).await? {
                Some(owner)
                    if owner.cause == Cause::OtherRoot || self.chains.is_succeeded(&owner).await? =>
                {
                    None
                }
                owner => owner,
            })
        };
        match self.limited(Asker::Trusted, read).await? {
            Some(owner) => self.route_to_group(&owner.group, need).await,
            None => {
                self.charge(Asker::Trusted);
                Ok(None)
            }
        }
    }

    /// Where the requests about a group's databases go. The redirect names no database.
    pub async fn route_to_group(&self, group: &GroupName, need: Need) -> Result<Option<Redirect>, Error> {
        let owned = Owned {
            id: DatabaseId::from_bytes([0; 16]),
            group: group.clone(),
            incarnation: None,
            has_left_root: false,
        };
        self.to("", &owned, need).await
    }

    /// A route to each other server of the fleet, or why a group has none. The list of groups is at most `age`
    /// old. The call is paid from the asker's budget.
    pub(crate) async fn other_servers(
        &self,
        asker: Asker,
        age: Duration,
    ) -> Result<Vec<Result<Redirect, Error>>, Error> {
        let read = async {
            if let Some((_, groups)) = self.groups.lock().clone().filter(|(at, _)| at.elapsed() < age) {
                return Ok(groups);
            }
            let (at, reports) = (Instant::now(), self.reports.all().await?);
            let groups = Vec::from_iter(
                reports
                    .into_iter()
                    .filter(|it| !it.is_emptied())
                    .map(|it| it.name),
            );
            *self.groups.lock() = Some((at, groups.clone()));
            Ok(groups)
        };
        let (groups, mut servers) = (self.limited(asker, read).await?, Vec::new());
        self.charge(asker);
        for group in groups {
            match self.route_to_group(&group, Need::Recent).await {
                Ok(Some(to)) if to.group == group => {
                    if !servers.iter().flatten().any(|it: &Redirect| it.url == to.url) {
                        servers.push(Ok(to));
                    }
                }
                Ok(None) if self.local.get(&group).is_some_and(|it| it.superseded().is_none()) => {}
                Ok(_) => servers.push(Err(Error::new(
                    Code::Unavailable,
                    format!("group \"{group}\" is being taken over"),
                ))),
                Err(error) => servers.push(Err(error)),
            }
        }
        Ok(servers)
    }

    /// The group that has the database of this name, read from the store.
    pub async fn holder(&self, name: &DatabaseName, asker: Asker) -> Result<Option<GroupName>, Error> {
        let owned = self
            .read_owner(name, asker)
            .await?
            .filter(|owned| !owned.has_left_root);
        if owned.is_none() {
            self.charge(asker);
        }
        Ok(owned.map(|owned| owned.group))
    }

    /// The group from which the last database of this name has moved to another root, read from the store.
    pub async fn former_holder(&self, name: &DatabaseName) -> Result<Option<GroupName>, Error> {
        let owned = self.read_owner(name, Asker::Trusted).await?;
        Ok(owned.filter(|owned| owned.has_left_root).map(|owned| owned.group))
    }

    /// The id of the last dropped database of a name.
    pub async fn last_dropped(&self, name: &DatabaseName) -> Result<Option<DatabaseId>, Error> {
        let id = self
            .limited(Asker::Trusted, self.chains.last_released(name))
            .await?;
        if id.is_none() {
            self.charge(Asker::Trusted);
        }
        Ok(id)
    }

    /// Whether a request has failed to reach a group lately.
    pub fn is_unreachable(&self, group: &GroupName) -> bool {
        (self.unreachable.lock().get(group)).is_some_and(|at| at.elapsed() < UNREACHABLE_FOR)
    }

    /// Records a request that has not reached its group.
    pub fn note_unreachable(&self, to: &Redirect) {
        self.unreachable.lock().insert(to.group.clone(), Instant::now());
        self.doubt(to);
    }

    /// Learns from the reply to a relayed request. Returns true if the request did nothing, and has another
    /// route now.
    pub(crate) async fn note_reply(&self, to: &Redirect, verdict: &Verdict, is_relayed: bool) -> bool {
        let forwards =
            |known: Checked<Owned>| known.value.has_left_root && known.at.elapsed() < FORWARDER_RECHECK;
        let is_detour = is_relayed && !self.routes.get(name_of(to)).is_some_and(forwards);
        if is_detour || verdict.is_server_error() {
            self.doubt(to);
        }
        if verdict.kind.is_none() {
            return false;
        }
        let Some(known) = self.routes.get(name_of(to)) else {
            return false;
        };
        // The name may have passed to another database.
        let asker = match verdict.kind {
            _ if verdict.code == Some(Code::DatabaseNotFound) => Asker::Trusted,
            Some(Kind::Unauthenticated | Kind::Forbidden) => Asker::Unknown,
            _ => return false,
        };
        let now = match known.value.id == to.id {
            true => Box::pin(self.refresh(name_of(to), asker)).await,
            false => Ok(Some(known.value)),
        };
        if now.is_err() {
            self.doubt(to);
        }
        // A former group has passed the request on, so the owner itself has refused the token.
        let is_from_owner = is_relayed && asker == Asker::Unknown;
        let differs = |now: Owned| now.id != to.id || (now.group != to.group && !is_from_owner);
        now.is_ok_and(|now| now.is_some_and(differs))
    }

    fn doubt(&self, to: &Redirect) {
        if let Some(mut address) = self.addresses.get_mut(&to.group) {
            address.is_doubted = true;
        }
        if let Some(known) = self.routes.get(name_of(to)).filter(|known| !known.is_doubted) {
            let is_doubted = true;
            self.routes
                .insert(name_of(to).to_owned(), Checked { is_doubted, ..known });
        }
    }

    /// Reads the owner from the store, and remembers it.
    async fn refresh(&self, name: &str, asker: Asker) -> Result<Option<Owned>, Error> {
        let Ok(parsed) = name.parse() else {
            return Ok(None);
        };
        let owned = self.read_owner(&parsed, asker).await?;
        let before = self.routes.get(name).map(|known| known.value);
        if owned.is_none() || owned == before {
            self.charge(asker);
        }
        match &owned {
            Some(owned) => self.routes.insert(name.to_owned(), Checked::now(owned.clone())),
            None => drop(self.routes.remove(name)),
        }
        Ok(owned)
    }

    async fn read_owner(&self, name: &DatabaseName, asker: Asker) -> Result<Option<Owned>, Error> {
        let read = async {
            let claim = self.chains.last_claim(name).await?;
            let id = match (claim, name.as_str().parse()) {
                (Some(claim), _) => claim.database,
                (None, Ok(id)) => self.chains.last_id(id).await?,
                (None, Err(_)) => return Ok(None),
            };
            let is_released = claim.is_some_and(|claim| claim.is_released);
            let current = self.chains.current(id).await?;
            let has_left_root = current
                .as_ref()
                .is_some_and(|owner| owner.cause == Cause::OtherRoot);
            let owner = match current {
                // The group keeps forwarding after it has freed the name.
                Some(foreign) if has_left_root => self.last_owner_before(&foreign).await?,
                Some(owner) if owner.is_dropped() || is_released || self.chains.is_lost(&owner).await? => {
                    None
                }
                owner => owner,
            };
            Ok(owner.map(|owner| Owned {
                id,
                group: owner.group,
                incarnation: Some(owner.incarnation),
                has_left_root,
            }))
        };
        self.limited(asker, read).await
    }

    /// The last owner in this root of a database that is in another one. A standby of it may never have had
    /// any.
    async fn last_owner_before(&self, foreign: &Owner) -> Result<Option<Owner>, owner::Error> {
        for epoch in (1..foreign.epoch.0).rev().take(FOREIGN_EPOCHS_MAX) {
            let owner = self.chains.owner_in(foreign.database, Epoch(epoch)).await?;
            if owner.as_ref().is_none_or(|owner| owner.cause != Cause::OtherRoot) {
                return Ok(owner);
            }
        }
        Ok(None)
    }

    async fn to(&self, name: &str, owned: &Owned, need: Need) -> Result<Option<Redirect>, Error> {
        let mut group = owned.group.clone();
        for _ in 0..SUCCESSORS_MAX {
            if self.local.get(&group).is_some_and(|it| it.superseded().is_none()) {
                break;
            }
            let address = if group == owned.group {
                self.address_of_owner(owned, need).await?
            } else {
                self.address(&group, need).await?
            };
            match address {
                Address::Successor(_, successor) => group = successor,
                Address::Outside => break,
                Address::Url(url) => {
                    let id = owned.id;
                    let name = name.to_owned();
                    let ca = self.ca.load().as_deref().cloned();
                    return Ok(Some(Redirect {
                        id,
                        name,
                        group,
                        url,
                        ca,
                    }));
                }
            }
        }
        Ok(None)
    }

    /// A new database of a returned group must not be sought at the group's successor, which would call it
    /// missing.
    async fn address_of_owner(&self, owned: &Owned, need: Need) -> Result<Address, Error> {
        let group = &owned.group;
        let known = self.address(group, need).await?;
        if !known.predates(owned) {
            return Ok(known);
        }
        self.addresses.remove(group);
        let read = self.address(group, need).await?;
        if read.predates(owned) {
            let message = format!(
                "group \"{group}\" has started again, and has not reported its address yet; nothing was done"
            );
            return Err(Error::new(Code::Unavailable, message));
        }
        Ok(read)
    }

    async fn address(&self, group: &GroupName, need: Need) -> Result<Address, Error> {
        if let Some(known) = self.addresses.get(group).filter(|known| !known.is_due(need)) {
            return Ok(known.value.clone());
        }
        let before = match self.addresses.get_mut(group) {
            Some(known) if !known.is_due(need) => return Ok(known.value.clone()),
            Some(mut known) => {
                known.at = Instant::now();
                Some(known.clone())
            }
            None => None,
        };
        let address = match (Box::pin(self.read_address(group)).await, &before) {
            (Ok(Address::Outside), None) => return Ok(Address::Outside),
            (Ok(address), _) => address,
            (Err(_), Some(before)) => return Ok(before.value.clone()),
            (Err(error), None) => return Err(error),
        };
        // A lost group may start again, empty, and any group may join.
        let is_doubted = !matches!(address, Address::Url(_));
        let checked = Checked::now(address.clone());
        self.addresses.insert(
            group.clone(),
            Checked {
                is_doubted,
                ..checked
            },
        );
        Ok(address)
    }

    async fn read_address(&self, group: &GroupName) -> Result<Address, Error> {
        let read = async {
            let Some(report) = self.reports.get(group).await? else {
                return Ok(Address::Outside);
            };
            let incarnation = Incarnation(report.incarnation);
            let successor = match self.chains.taken(group, incarnation).await? {
                Some(taking) => self.chains.successor(&taking).await?,
                None => None,
            };
            Ok(successor.map_or(Address::Url(report.url), |successor| {
                Address::Successor(incarnation, successor)
            }))
        };
        // The budget does not apply, because a flood of missing names must not hide a failover.
        bounded(read).await
    }

    /// Reads from the store, unless the budget is used up.
    pub async fn limited<T>(
        &self,
        asker: Asker,
        read: impl Future<Output = Result<T, owner::Error>>,
    ) -> Result<T, Error> {
        let turn = tokio::time::timeout(LOOKUP_TIMEOUT, self.lookups.acquire()).await;
        let budget = self.budgets.get(asker as usize);
        if turn.is_err() || budget.is_some_and(|budget| !budget.debt(Instant::now()).is_zero()) {
            let message = "this node gets too many requests for databases that it does not know, so it cannot \
                           look for this one now; nothing was done";
            return Err(Error::new(Code::Overloaded, message));
        }
        bounded(read).await
    }

    /// Pays for a lookup that has found nothing new: 50 a second for trusted clients, and 10 for the others.
    pub fn charge(&self, asker: Asker) {
        if let Some(budget) = self.budgets.get(asker as usize) {
            let refill = Duration::from_millis(if asker == Asker::Trusted { 20 } else { 100 });
            budget.take(refill, Instant::now());
        }
    }
}

/// The name of the database, without the moment of a view of the past.
fn name_of(to: &Redirect) -> &str {
    Moment::split(&to.name).0
}

async fn bounded<T>(read: impl Future<Output = Result<T, owner::Error>>) -> Result<T, Error> {
    let why = match tokio::time::timeout(LOOKUP_TIMEOUT, read).await {
        Ok(Ok(found)) => return Ok(found),
        Ok(Err(error)) => error_chain::text(&error),
        Err(elapsed) => elapsed.to_string(),
    };
    tracing::debug!(error = why, "a lookup in the fleet's directory has failed");
    let message =
        "the object store does not answer, so this node cannot find the database's group; nothing was done";
    Err(Error::new(Code::Unavailable, message))
}

/// The error that makes the forwarder send a request to another group.
pub fn relay_to(redirect: Redirect) -> Error {
    Error {
        elsewhere: Some(ForwardTo::Moved(Arc::new(redirect))),
        ..Error::moving()
    }
}
