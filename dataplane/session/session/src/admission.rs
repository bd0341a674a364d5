//! [`Sessions`] admits requests on one node: it finds their database, checks their token, and limits how many
//! are in progress.

use crate::auth::{AuthError, Calls, Grant, ONLY_CALLS, SharedAuth};
use crate::directory::{Asker, Directory, Need, relay_to};
use crate::hrana::{Answer, Batons, ConnectionPermit, ConnectionPermits, Databases, Service, Target};
use crate::names::{self, Meant};
use crate::observe::current;
use crate::{Caller, Entrance, NodeDatabases, Templates};
use orion_api::hrana::{Outcome, PipelineRequest};
use orion_api::{Code, DatabaseName, Kind, Moment, Version};
use orion_core::memory_pool::MemoryPool;
use orion_engine::database::{
    Access, Admission, Allowance, CodeLabel, Error, ForwardTo, Purpose, Recheck, RequestOptions, ViewScope,
};
use orion_raft::peer::Redirect;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The state that the requests of all protocols share.
pub struct Sessions<D: Databases = NodeDatabases> {
    /// Finds databases by name.
    pub databases: D,
    /// Finds the databases of the other servers, in a fleet.
    pub directory: Option<Arc<Directory>>,
    /// Runs pipelines. The owner must call its `expire` every few seconds.
    pub service: Service<D::Database>,
    /// Verifies tokens.
    pub auth: SharedAuth,
    /// The memory pool for request bodies and their parsed form.
    pub bodies: Arc<MemoryPool>,
    /// Limits the number of requests in progress.
    pub requests: ConnectionPermits,
    /// Counts the error replies by code.
    pub errors: Errors,
    /// Creates missing databases by rule.
    pub templates: Templates,
    /// The database for requests that name none.
    pub default_database: Option<String>,
    /// Whether the warning about a write to the default database has been logged.
    pub has_warned_of_default: AtomicBool,
}

/// Replies that were errors, by code.
#[derive(Debug, Default)]
pub struct Errors(pub Family<CodeLabel, Counter>);

impl Errors {
    /// Counts one error reply.
    pub fn count(&self, code: Code) {
        self.0.get_or_create(&CodeLabel { code: code.as_str() }).inc();
    }
}

/// The result of a lookup: the name that matched, and the database.
type Found<D> = Result<(String, <D as Databases>::Database), Error>;

/// A request that is authorized for its database.
pub struct Admitted<T> {
    /// The database.
    pub database: T,
    /// The name by which it was found.
    pub name: String,
    /// The token's access and the caller's preferences.
    pub options: RequestOptions,
    /// The default database's version, if the request named no database and no warning was logged yet.
    pub default_version: Option<Version>,
    /// Set if the token may only call procedures.
    pub calls: Option<Arc<Calls>>,
}

impl<D: Databases> Sessions<D> {
    /// Finds the caller's database, verifies its token and checks its access.
    ///
    /// INVARIANT: a client without a valid token learns nothing about a database, not even whether it exists.
    /// A client with a token for single databases learns nothing about the others. Tested by
    /// `without_a_good_token_no_database_is_there` and
    /// `a_token_for_one_database_does_not_tell_which_others_there_are`.
    pub async fn admit(&self, caller: &Caller, purpose: Purpose) -> Result<Admitted<D::Database>, Error> {
        let token = caller.token.as_deref();
        self.auth.learn_key_of(token).await;
        let meant = Meant::of(caller).map(|meant| match (meant, caller.id) {
            // The node that has relayed the request knows only the id from the token, which may precede an
            // undrop.
            (Meant::Named(name), Some(_)) => {
                let by_id = name.parse().ok().and_then(|id| self.databases.name_of(id));
                Meant::Named(by_id.unwrap_or(name))
            }
            (meant, _) => meant.or_token(|| self.database_of_token(token)),
        });
        let found = match &meant {
            // A dry run does not catch up: the first attempt did, and the leader may be down by now.
            Ok(meant) if purpose == Purpose::Look => self.find_here(meant, caller).await,
            Ok(meant) => match self.find(meant, caller).await {
                Err(error) if let Some(name) = self.creatable(meant, caller, &error) => {
                    Box::pin(self.create_and_find(&name, meant, caller)).await
                }
                found => found,
            },
            Err(error) => Err(error.clone()),
        };
        if meant.as_ref().is_ok_and(|meant| falls_back::<D>(meant, &found)) && self.auth.shuns_default(token)
        {
            return Err(names::unnamed());
        }
        let stated = caller.name.as_ref().ok().and_then(Option::as_deref);
        let moment = stated.and_then(|name| Moment::split(name).1);
        // Only the database's next owner knows the keys to verify the token with.
        if let Err(error) = &found
            && (matches!(error.elsewhere, Some(ForwardTo::Moving | ForwardTo::Moved(_)))
                || self.directory.is_some() && matches!(error.code, Code::Overloaded | Code::Unavailable))
        {
            return Err(with_moment(error.clone(), moment));
        }
        let known = found.as_ref().ok();
        let named = || meant.as_ref().ok()?.names().last();
        current::note_target(known.map(|(name, _)| name).or_else(named));
        let keys = known.and_then(|(_, database)| database.token_keys());
        let grant = self.auth.verify_on(token, keys.as_deref());
        let grant = grant.map_err(|error| self.refused_on(known, token, error))?;
        let (name, database) =
            found.map_err(|error| hidden(error, &grant, meant.as_ref().map_or(&[], Meant::names)))?;
        let grant = grant.following_undrops(&database.former_ids(), database.id());
        let access = grant
            .access_by_procedures(database.id(), &name)
            .map_err(not_this_one)?;
        if !may_enter(&grant, caller) {
            return Err(refused(ONLY_CALLS));
        }
        let is_named = meant.is_ok_and(|meant| meant.names().contains(&name));
        let (name, database, access) = match moment {
            None => (name, database, access),
            Some(moment) => {
                let name = format!("{name}@{moment}");
                let access = grant
                    .access_by_procedures(database.id(), &name)
                    .map_err(refused)?;
                let invalid = |why| Error::new(Code::InvalidRequest, format!("database {name:?}: {why}"));
                let view = self.databases.view(&database, moment.parse().map_err(invalid)?);
                let view = view.await?;
                (name, view, access)
            }
        };
        current::note_database(&name);
        if !database.secret().is_known() {
            return Err(Error::new(
                Code::Unavailable,
                "the database's group has no secret yet; try again in a moment",
            ));
        }
        let preferences = caller.preferences.as_ref().map_err(Error::clone)?;
        let mut options = preferences.options(&database)?;
        let waits = options.min_applied.is_some();
        let recheck = waits.then(|| self.recheck(token, &database, &name));
        (options.access, options.purpose) = (access, purpose);
        options.admission = Admission::Token { keys, recheck };
        options.rights = grant.rights().cloned();
        options.may_read_past = grant.may_read_past();
        options.audit = current::audit_of_writes(&name, token.filter(|_| self.auth.needs_tokens()));
        if grant.is_admin() {
            options.view_scope = ViewScope::Node;
        }
        if let Some(directory) = &self.directory
            && (grant.is_admin() || name == DatabaseName::VIEWS)
        {
            options.fleet_usage = Some(crate::fleet_usage::source(directory, token));
        }
        if options.allowance == Some(Allowance::Unlimited) {
            let is_admin = |grant: &Grant| grant.admin(Access::Write).is_ok();
            let vouches = |token| self.auth.verify(Some(token)).is_ok_and(|it| is_admin(&it));
            if !is_admin(&grant) && !caller.admin_token.as_deref().is_some_and(vouches) {
                options.allowance = Some(Allowance::Time(Duration::MAX));
            }
        }
        let may_warn = !is_named && !self.has_warned_of_default.load(Ordering::Relaxed);
        Ok(Admitted {
            calls: grant.calls().cloned(),
            default_version: may_warn.then(|| database.version()).flatten(),
            database,
            name,
            options,
        })
    }

    /// The missing name that a rule creates for this request. The token must be for that very name, so that a
    /// client with a token for many databases creates none by a typing error.
    fn creatable(&self, meant: &Meant, caller: &Caller, error: &Error) -> Option<DatabaseName> {
        let name = meant.names().last().filter(|_| !meant.has_default())?;
        let is_past = caller
            .name
            .iter()
            .flatten()
            .any(|name| Moment::split(name).1.is_some());
        if error.code != Code::DatabaseNotFound || caller.id.is_some() || is_past {
            return None;
        }
        self.templates.of(name)?;
        let grant = self.auth.verify(caller.token.as_deref()).ok()?;
        name.parse()
            .ok()
            .filter(|_| (grant.names(name) && may_enter(&grant, caller)) || !self.auth.needs_tokens())
    }

    async fn create_and_find(&self, name: &DatabaseName, meant: &Meant, caller: &Caller) -> Found<D> {
        self.templates.create(name, caller.token.as_deref()).await?;
        self.find(meant, caller).await
    }

    fn database_of_token(&self, token: Option<&str>) -> Option<String> {
        let database = self.auth.only_database_of(token?)?;
        let by_id = database.parse().ok().and_then(|id| self.databases.name_of(id));
        Some(by_id.unwrap_or(database))
    }

    /// Runs a pipeline of the server itself, which needs no token and has no limits on time and size.
    pub async fn run_as_server(
        &self,
        database: &D::Database,
        pipeline: PipelineRequest,
    ) -> Result<Vec<Outcome>, Error> {
        let options = RequestOptions {
            allowance: Some(Allowance::Unlimited),
            ..RequestOptions::default()
        };
        self.service
            .pipeline(database, pipeline, &options)
            .await?
            .outcomes
            .into_values()
    }

    /// Runs an admitted pipeline on this node. All protocols come here. The arguments before it are those of its
    /// [`Admitted`].
    pub async fn pipeline(
        &self,
        (database, options): (&D::Database, &RequestOptions),
        (name, default_version): (&str, Option<Version>),
        pipeline: PipelineRequest,
        batons: Batons,
    ) -> Result<Answer, Error> {
        let _permit = self.permit(database, pipeline.baton.as_deref())?;
        let running = self.service.pipeline_with(database, pipeline, options, batons);
        let answer = crate::cohort::stage(std::pin::pin!(running)).await?;
        self.note_answer(name, default_version, &answer);
        Ok(answer)
    }

    /// Reports a pipeline that has run to its trace. The other arguments are those of its [`Admitted`].
    ///
    /// Warns once when a request that names no database writes to the default one while others exist. The
    /// usual cause is that `@libsql/client` drops the name from a URL that does not end with a slash.
    pub fn note_answer(&self, name: &str, default_version: Option<Version>, answer: &Answer) {
        current::note_outcomes(&answer.outcomes);
        let has_written = default_version.is_some_and(|before| answer.seen.version > before);
        if has_written
            && self.databases.has_several()
            && !self.has_warned_of_default.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                database = name,
                "a request that names no database wrote to the default database, and other databases exist; if \
                 the client meant one of them, end its URL with a slash, as in http://host/appdb/"
            );
        }
    }

    /// Takes a permit for a request in progress. `baton` identifies the request's stream, if it has one.
    ///
    /// INVARIANT: the requests of one database leave connections free for other databases and for probes.
    /// This needs a limit, because a connection with a waiting request is never evicted. A request in an open
    /// transaction is exempt, because all others may be waiting for that transaction. Tested by
    /// `requests_that_wait_leave_connections_to_other_databases`.
    pub fn permit(
        &self,
        database: &D::Database,
        baton: Option<&str>,
    ) -> Result<Option<ConnectionPermit>, Error> {
        let is_exempt = || baton.is_some_and(|baton| self.service.may_be_in_transaction(database, baton));
        if crate::fair_queue::take_shed() && !is_exempt() {
            let message = "this node is saturated, and this database has the longest queue; nothing was done; send fewer requests at once";
            return Err(Error::new(Code::Quota, message));
        }
        match self.requests.take(database.id()) {
            Ok(permit) => Ok(Some(permit)),
            Err(_) if is_exempt() => Ok(None),
            Err(_) => Err(Error::new(
                Code::Overloaded,
                "the database has too many requests in progress; nothing was done; send fewer at once",
            )),
        }
    }

    /// Verifies a token again, and narrows `options` to what it allows now.
    pub fn admit_again(
        &self,
        token: Option<&str>,
        database: &D::Database,
        name: &str,
        options: &mut RequestOptions,
    ) -> Result<(), Error> {
        let (recheck, keys) = (self.recheck(token, database, name), database.token_keys());
        options.access = options.access.min(recheck.access(keys.as_deref())?);
        let recheck = options.min_applied.is_some().then_some(recheck);
        options.admission = Admission::Token { keys, recheck };
        Ok(())
    }

    /// Returns a callback that verifies the token again, for use after a wait that the client can prolong.
    fn recheck(&self, token: Option<&str>, database: &D::Database, name: &str) -> Recheck {
        let id = database.present_id();
        let former_ids = database.former_ids();
        let (auth, token, name) = (self.auth.clone(), token.map(str::to_owned), name.to_owned());
        Recheck::new(move |keys| {
            let grant = auth.verify_on(token.as_deref(), keys);
            let grant = grant.map(|grant| grant.following_undrops(&former_ids, id));
            let access = grant.and_then(|grant| grant.access_by_procedures(id, &name));
            access.map_err(|error| Error::new(error.code(), error.to_string()))
        })
    }

    /// Builds the reply to a rejected token. If the signing key is unknown, the request is marked for
    /// forwarding: another node may know the database, or newer keys for it.
    fn refused_on(
        &self,
        known: Option<&(String, D::Database)>,
        token: Option<&str>,
        error: AuthError,
    ) -> Error {
        if !matches!(error, AuthError::Stranger(_) | AuthError::NoKeys(_)) {
            return refused(error);
        }
        // If only the database's own keys reject a token for other databases, return "forbidden", as for a
        // missing database. A different error would reveal that the database exists.
        if let (Some((name, database)), Ok(grant)) = (known, self.auth.verify(token))
            && let Err(forbidden) = grant
                .following_undrops(&database.former_ids(), database.id())
                .access_by_procedures(database.id(), name)
        {
            return not_this_one(forbidden);
        }
        if let Err(not_joined) = self.databases.check_joined() {
            return not_joined;
        }
        Error {
            elsewhere: match known {
                Some((_, database)) => database.leader_elsewhere(),
                None => Some(ForwardTo::AnyLeader),
            },
            ..refused(error)
        }
    }

    /// Finds the database, and catches up with the leader first if the local result may be stale.
    ///
    /// INVARIANT: a node treats a name as missing only after it has caught up. Otherwise a lagging node would
    /// report an existing database as missing, or serve the request from the next candidate name. A request
    /// that accepts stale data also accepts a stale list of names. A client that may not learn about a name
    /// does not wait for it. Tested by `a_member_that_lags_takes_no_name_for_missing`.
    ///
    /// LIMIT: the name may belong to any of the node's groups. So one group without a leader fails such
    /// requests for the databases of all groups.
    async fn find(&self, meant: &Meant, caller: &Caller) -> Found<D> {
        let was_current = self.databases.is_current();
        let mut found = self.find_here(meant, caller).await;
        // The fleet comes first, so that its databases do not depend on this node's leaders.
        let mut unsure = None;
        if let Some(directory) = &self.directory
            && let missing @ [_, ..] = &self.not_here(meant, &found, caller)[..]
        {
            match Box::pin(self.find_in_fleet(directory, meant, missing, caller)).await {
                Ok(Some(redirect)) => return Err(relay_to(redirect)),
                Ok(None) => {}
                Err(error) => unsure = Some(error),
            }
        }
        // During the lookup in the fleet, the database may have arrived.
        let is_late = self.directory.is_some() && found.is_err();
        if (is_late || !was_current) && self.is_in_doubt(meant, &found, caller) {
            self.databases.catch_up().await?;
            found = self.find_here(meant, caller).await;
        } else if is_late {
            found = self.find_here(meant, caller).await;
        }
        let has_route = found.as_ref().is_err_and(|error| error.elsewhere.is_some());
        // A database that has left the root is no longer forwarded to once another one has taken its name.
        let prevails = |error: &Error| !has_route || error.code == Code::DatabaseNotFound;
        match unsure.filter(|error| prevails(error) && !self.not_here(meant, &found, caller).is_empty()) {
            Some(error) => Err(error),
            None => found,
        }
    }

    /// The candidate names that another server of the fleet may have, in order.
    fn not_here<'a>(&'a self, meant: &'a Meant, found: &Found<D>, caller: &Caller) -> Vec<&'a String> {
        let default = self.default_database.iter().filter(|_| meant.has_default());
        let candidates = meant.names().iter().chain(default);
        match found {
            // A standby serves only the clients that ask for stale reads.
            Ok((_, database)) if database.is_standby() && !accepts_stale(caller) => candidates.collect(),
            Ok((name, _)) => candidates.take_while(|candidate| *candidate != name).collect(),
            Err(error) if matches!(error.elsewhere, Some(ForwardTo::Moving | ForwardTo::Leader(_))) => {
                Vec::new()
            }
            Err(_) => candidates.collect(),
        }
    }

    async fn find_in_fleet(
        &self,
        directory: &Directory,
        meant: &Meant,
        names: &[&String],
        caller: &Caller,
    ) -> Result<Option<Redirect>, Error> {
        let grant = match self.auth.verify(caller.token.as_deref()) {
            Err(AuthError::Missing | AuthError::Invalid(_)) => return Ok(None),
            grant => grant.ok(),
        };
        let default = self.default_database.as_ref().filter(|_| meant.has_default());
        let last = default.or(meant.names().last());
        for name in names {
            let need = match caller.id {
                Some(id) => {
                    directory.expect(name, id);
                    Need::Recent
                }
                None if Some(*name) == last => Need::Known,
                None => Need::Guess,
            };
            let is_trusted = grant.as_ref().is_some_and(|grant| grant.may_miss(name).is_ok());
            let asker = if is_trusted {
                Asker::Trusted
            } else {
                Asker::Unknown
            };
            if let Some(redirect) = directory.route(name, need, asker).await? {
                return match caller.id.filter(|id| *id != redirect.id) {
                    Some(id) => Err(names::other_database(name, id)),
                    None => Ok(Some(redirect)),
                };
            }
        }
        Ok(None)
    }

    /// Whether the lookup missed a name that justifies catching up for this request.
    fn is_in_doubt(&self, meant: &Meant, found: &Found<D>, caller: &Caller) -> bool {
        let needs_newest = |database: &D::Database| {
            let preferences = caller.preferences.as_ref();
            preferences.is_ok_and(|it| it.policy(database.read_policy()).is_linearizable())
        };
        let names = meant.names();
        let missing = match found {
            Ok((name, database)) if needs_newest(database) => {
                names.split(|meant| meant == name).next().unwrap_or_default()
            }
            Err(error) if error.code.kind() == Kind::NotFound => names,
            Ok(_) | Err(_) => &[],
        };
        let may_hear = |grant: Grant| missing.iter().any(|name| grant.may_miss(name).is_ok());
        !missing.is_empty() && self.auth.verify(caller.token.as_deref()).is_ok_and(may_hear)
    }

    /// Looks at this node's state only. A database with another id than the required one counts as missing,
    /// also if it has moved away.
    async fn find_here(&self, meant: &Meant, caller: &Caller) -> Found<D> {
        let found = self.find_by_name(meant).await;
        let Some(id) = caller.id else { return found };
        match &found {
            Ok((name, database)) if database.id() != id => Err(names::other_database(name, id)),
            Err(Error {
                elsewhere: Some(ForwardTo::Moved(to)),
                ..
            }) if to.id != id => Err(names::other_database(&to.name, id)),
            _ => found,
        }
    }

    async fn find_by_name(&self, meant: &Meant) -> Found<D> {
        match meant {
            Meant::Named(name) => match self.databases.find(name).await? {
                Some(database) => return Ok((name.clone(), database)),
                None => return Err(names::not_found(name)),
            },
            Meant::Host(names) | Meant::Token(names) => {
                for name in names {
                    // These names are guesses, so skip one that cannot be resolved now.
                    match self.databases.find(name).await {
                        Ok(Some(database)) => return Ok((name.clone(), database)),
                        Err(error) if error.code != Code::Unavailable => return Err(error),
                        Ok(None) | Err(_) => {}
                    }
                }
            }
            Meant::Unsaid => {}
        }
        let last = match meant {
            Meant::Token(names) => names.last(),
            _ => self.default_database.as_ref(),
        };
        let name = last.ok_or_else(names::unnamed)?;
        match self.databases.find(name).await? {
            Some(database) => Ok((name.clone(), database)),
            None => Err(names::not_found(name)),
        }
    }
}

/// Whether a lookup has come to the default database, here or in another group.
fn falls_back<D: Databases>(meant: &Meant, found: &Found<D>) -> bool {
    let name = match found {
        Ok((name, _)) => name,
        Err(Error {
            elsewhere: Some(ForwardTo::Moved(to)),
            ..
        }) => &to.name,
        Err(_) => return false,
    };
    meant.has_default() && !meant.names().contains(name)
}

/// INVARIANT: a request for the past keeps its moment on the way to another group, or it would read the
/// present. Tested by `a_view_of_the_past_follows_its_database_to_another_server`.
fn with_moment(mut error: Error, moment: Option<&str>) -> Error {
    if let (Some(ForwardTo::Moved(to)), Some(moment)) = (&mut error.elsewhere, moment) {
        Arc::make_mut(to).name.push_str(&format!("@{moment}"));
    }
    error
}

/// INVARIANT: a token that may only call procedures gets in nowhere else. Tested by
/// `tests/limits/test_guards.py`.
fn may_enter(grant: &Grant, caller: &Caller) -> bool {
    grant.calls().is_none() || caller.entrance == Entrance::Procedures
}

fn accepts_stale(caller: &Caller) -> bool {
    let policy = caller.preferences.as_ref().ok().and_then(|it| it.read_policy);
    policy.is_some_and(|policy| !policy.is_linearizable())
}

pub(crate) fn refused(error: AuthError) -> Error {
    Error::new(error.code(), error.to_string())
}

/// Returns the same "forbidden" error whether or not the database exists.
///
/// Both cases are forwarded. The leader may map the name to another database. Also, if only missing names
/// were forwarded, the response time would reveal which databases exist.
fn not_this_one(error: AuthError) -> Error {
    let message = format!(
        "{error}; a request names its database in the path (/name/…), the host (name.host), or the header x-namespace"
    );
    Error {
        elsewhere: Some(ForwardTo::AnyLeader),
        ..Error::new(error.code(), message)
    }
}

/// Replaces an error that reveals a missing database with "forbidden", unless the token may learn of it.
fn hidden(error: Error, grant: &Grant, names: &[String]) -> Error {
    if error.code.kind() != Kind::NotFound && error.code != Code::NotLeader {
        return error;
    }
    match names.iter().try_for_each(|name| grant.may_miss(name)) {
        Ok(()) => error,
        Err(forbidden) => not_this_one(forbidden),
    }
}
