//! Fetches and runs the initial SQL scripts of databases (`source.sqlDump`).
//!
//! A script may take a minute, so [`Scripts`] runs it in its own task, and the reconciles of other objects do
//! not wait. [`Load`] builds the request and interprets its result.

use super::Manifests;
use orion_api::admin::Database as Made;
use orion_api::client::{DownloadError, Downloads};
use orion_api::hrana::Outcome;
use orion_api::{Code, NodeId};
use orion_core::contention;
use orion_core::memory_pool::MemoryPool;
use orion_core::tasks::Tasks;
use orion_crds::Database;
use orion_engine::database::{Databases, Error, RequestOptions};
use orion_plan::{Load, SourceSeen, refused_script, script_of};
use orion_session::hrana::{Outcomes, Service, StreamLimits, idempotency_key};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use url::Url;

/// The pause before a refused script is downloaded again, in case it has been fixed.
const AGAIN: Duration = Duration::from_secs(60);

/// A run that is not restarted for this long is forgotten. Its object is gone, or has the outcome in its
/// status.
const FORGOTTEN: Duration = Duration::from_secs(600);

/// A script's results are empty, and an error's text is short.
const REPLY_BYTES: u64 = 1 << 20;

/// The scripts of all groups' databases on this node.
pub(crate) struct Scripts {
    databases: Arc<Databases>,
    service: Service<Arc<orion_engine::database::Database>>,
    downloads: Downloads,
    runs: Mutex<Runs>,
    /// Notified when a script has been loaded or refused, and when an SQL task has ended.
    pub(super) ended: Notify,
    pub(super) tasks: Tasks,
}

/// Runs of scripts, by the uid of the object.
#[derive(Default)]
struct Runs(HashMap<String, Run>);

#[derive(Default)]
struct Run {
    /// The last outcome. It stands until another attempt has one.
    seen: SourceSeen,
    /// When the next attempt may begin; None while one is under way.
    again: Option<Instant>,
}

impl Runs {
    fn seen(&self, uid: &str) -> SourceSeen {
        self.0.get(uid).map(|run| run.seen.clone()).unwrap_or_default()
    }

    /// Notes the start of an attempt; false if none is due.
    fn begin(&mut self, uid: &str, now: Instant) -> bool {
        self.0
            .retain(|_, run| run.again.is_none_or(|at| now < at + FORGOTTEN));
        let is_due = self
            .0
            .get(uid)
            .is_none_or(|run| run.again.is_some_and(|at| at <= now));
        if is_due {
            self.0.entry(uid.to_owned()).or_default().again = None;
        }
        is_due
    }

    /// Records the end of an attempt, and returns whether to wake the reconciler. An attempt without an
    /// outcome waits for the next regular reconcile. Waking the reconciler would restart it at once, in a
    /// busy loop.
    fn end(&mut self, uid: &str, seen: SourceSeen, now: Instant) -> bool {
        let run = self.0.entry(uid.to_owned()).or_default();
        if seen == SourceSeen::Untried {
            run.again = Some(now);
            return false;
        }
        (run.seen, run.again) = (seen, Some(now + AGAIN));
        true
    }
}

impl Scripts {
    /// Scripts are downloaded only from below the `allowed` URLs, and are cancelled by `stop`.
    pub(crate) fn new(
        node: NodeId,
        databases: Arc<Databases>,
        allowed: Vec<Url>,
        tasks: Tasks,
    ) -> Arc<Scripts> {
        let replies = MemoryPool::new(REPLY_BYTES, 0, Duration::ZERO);
        Arc::new(Scripts {
            databases,
            service: Service::new(node, StreamLimits::default(), replies),
            downloads: Downloads::from(allowed),
            runs: Mutex::default(),
            ended: Notify::new(),
            tasks,
        })
    }

    /// The outcome of a database's script so far.
    pub(super) fn seen(&self, database: &Database) -> SourceSeen {
        if script_of(database).is_some_and(|script| script.secret.is_some()) {
            return SourceSeen::Unreadable;
        }
        self.runs.lock().seen(uid(database))
    }

    /// Starts the script in the object's database, unless it is running or was refused recently.
    ///
    /// INVARIANT: the script does not run if its object was deleted during the download, because the database
    /// may belong to another object by then. Tested by `the_script_of_a_deleted_object_does_not_run`.
    pub(super) fn begin(
        self: &Arc<Scripts>,
        manifests: &Arc<Manifests>,
        database: &Database,
        made: &Made,
        is_wanted: impl Fn() -> bool + Send + Sync + 'static,
    ) {
        if !self.runs.lock().begin(uid(database), Instant::now()) {
            return;
        }
        let (scripts, database, made) = (Arc::clone(self), database.clone(), made.clone());
        let manifests = Arc::clone(manifests);
        self.tasks.spawn(async move {
let seen = match scripts.load(&manifests, &database, &made, is_wanted).await {
                Ok(seen) => seen,
                Err(error) => {
                    tracing::info!(database = %made.name, %error, "the database's initial script did not run; retrying");
                    SourceSeen::Untried
                }
            };
            if scripts.runs.lock().end(uid(&database), seen, Instant::now()) {
                scripts.ended.notify_waiters();
            }
        });
    }

    async fn load(
        &self,
        manifests: &Manifests,
        database: &Database,
        made: &Made,
        is_wanted: impl Fn() -> bool,
    ) -> Result<SourceSeen, Error> {
        let Some(script) = script_of(database) else {
            return Ok(SourceSeen::Untried);
        };
        let Some(_guard) = self.downloads.turn() else {
            return Ok(SourceSeen::Untried);
        };
        let bytes = match (&script.url, &script.config_map) {
            (Some(url), _) => self.downloads.read(url).await.map_err(|why| not_read(&why)),
            (_, Some(at)) => manifests
                .config_map_entry(at)
                .await
                .map_err(|error| Error::new(error.code, error.to_string()))?,
            _ => return Ok(SourceSeen::Untried),
        };
        let load = contention::block_in_place_if(true, || Load::new(database, script, "the script", bytes?));
        if !is_wanted() {
            return Ok(SourceSeen::Untried);
        }
        let target = self.databases.find(made.name.as_str())?;
        if target.id() != made.id {
            return Err(Error::new(
                Code::DatabaseNotFound,
                "another database has taken the name",
            ));
        }
        match load {
            // The status may reveal details of the script: only admins can read it, and they have full
            // access.
            Ok(load) => self.run(&load.open(), &target).await,
            Err(why) => Ok(refused_script(why, target.position().version)),
        }
    }

    async fn run(
        &self,
        load: &Load,
        target: &Arc<orion_engine::database::Database>,
    ) -> Result<SourceSeen, Error> {
        let before = target.position().version;
        let key = idempotency_key(load.idempotency_key.clone(), &load.request)?;
        let options = RequestOptions {
            idempotency: Some(key),
            ..RequestOptions::default()
        };
        let request = load.request.clone();
        match self.service.pipeline(target, request, &options).await {
            Ok(answer) => {
                let results = match answer.outcomes {
                    Outcomes::Fresh(results) => results,
                    Outcomes::Stored(reply) => serde_json::from_slice::<Vec<Outcome>>(&reply)
                        .map_err(|error| Error::new(Code::Internal, format!("a stored reply: {error}")))?,
                };
                Ok(load.ran(&results, before))
            }
            Err(error) => load
                .was_refused((error.kind(), Some(error.code)), &error.to_string(), before)
                .ok_or(error),
        }
    }
}

fn uid(database: &Database) -> &str {
    database.metadata.uid.as_deref().unwrap_or_default()
}

fn not_read(why: &DownloadError) -> String {
    match why {
        DownloadError::NotAllowed => {
            "this server may not download scripts from that URL; add its prefix to source_urls in the \
             configuration"
                .into()
        }
        why => format!("sqlDump.url: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_stands_until_another_attempt_has_an_outcome() {
        let (mut runs, start) = (Runs::default(), Instant::now());
        let (refused, later) = (SourceSeen::Refused("404".into()), start + AGAIN);
        assert!(runs.begin("a", start));
        assert!(runs.end("a", refused.clone(), start));
        assert!(!runs.begin("a", start + AGAIN / 2), "it is not due");
        assert!(runs.begin("a", later));
        assert_eq!(runs.seen("a"), refused);
        runs.end("a", SourceSeen::Untried, later);
        assert_eq!(runs.seen("a"), refused);
        assert!(runs.begin("a", later));
        assert!(runs.end("a", SourceSeen::Loaded, later));
        assert_eq!(runs.seen("a"), SourceSeen::Loaded);
        runs.begin("b", later + AGAIN + FORGOTTEN);
        assert_eq!(runs.seen("a"), SourceSeen::Untried, "it is forgotten");
    }

    #[test]
    fn an_attempt_without_an_outcome_wakes_no_waiter() {
        let (mut runs, now) = (Runs::default(), Instant::now());
        assert!(runs.begin("a", now));
        assert!(!runs.begin("a", now), "one is under way");
        assert!(!runs.end("a", SourceSeen::Untried, now));
        assert!(runs.begin("a", now), "the next look tries again");
    }
}
