//! A database as a participant of a transaction across databases. A unit [prepares](crate::database::Work::prepares)
//! its part, and [`Database::resolve`] ends it.

use super::{Database, deadline_passed, stopped};
use crate::database::Error;
use crate::database::queue::Queue;
use futures::future::{OptionFuture, join_all};
use orion_api::Code;
use orion_core::durable;
use orion_core::encryption::open_record;
use orion_core::entry::{PreparedPages, TransactionPart};
use orion_storage::owner::Decision;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// The pause while another resolution is in flight.
const RETRY: Duration = Duration::from_millis(2);

/// How long a drop waits. A participant aborts by itself well before that, if the object store answers.
const DROP_WAIT: Duration = Duration::from_secs(10);

impl Database {
    /// Waits until no transaction is prepared, and refuses further ones until the result is dropped. Returns
    /// `None` if a transaction stays undecided.
    ///
    /// INVARIANT: a drop follows the outcome of a prepared transaction. The other databases may have
    /// committed theirs, and an undrop would lack this part. Tested by
    /// `a_drop_waits_for_a_prepared_transaction`.
    pub(crate) async fn settle_for_drop(&self) -> Option<impl Sized + use<'_>> {
        let refusal = self.queue.refuse_prepares();
        let settled = async {
            while self.queue.is_undecided() && self.group.serves() {
                sleep(RETRY).await;
            }
        };
        timeout(DROP_WAIT, settled).await.ok().map(|()| refusal)
    }

    /// INVARIANT: a strong read waits for a prepared transaction, whose client may already know that it has committed.
    /// Tested by `a_transaction_outlives_its_coordinator`.
    pub(super) async fn wait_for_decision(&self) -> Result<(), Error> {
        let Some(prepared) = self.entry.prepared() else {
            return Ok(());
        };
        let resolved = self
            .group
            .wait_applied_for_client(|| self.entry.prepared() != Some(prepared));
        timeout(self.options.commit_deadline, resolved).await.map_err(|_| {
            let message = "the database waits for the decision of a transaction across databases; nothing was done, try again";
            Error::new(Code::TransactionBusy, message)
        })
    }

    /// Logs the outcome of a transaction, unless it is not prepared here. This node must lead. `parts` are the
    /// commits of the whole transaction, if the caller knows them.
    pub async fn resolve(
        &self,
        transaction: Uuid,
        decision: Decision,
        parts: &[TransactionPart],
    ) -> Result<(), Error> {
        let resolve = async {
            while let Some(prepared) = self.entry.prepared().filter(|it| it.transaction() == transaction) {
                self.check_served()?;
                self.check_leads()?;
                self.queue.prepare_key().await?;
                let pages = match decision {
                    Decision::Commit => match self.prepared_pages().await {
                        Err(_) if self.entry.prepared() != Some(prepared) => break,
                        pages => Some(pages?),
                    },
                    Decision::Abort => None,
                };
                match self.queue.resolve(prepared, pages, parts) {
                    Some(outcome) => drop(outcome.await.map_err(|_| stopped())??),
                    None => sleep(RETRY).await,
                }
            }
            Ok(())
        };
        let resolved = timeout(self.options.commit_deadline, resolve).await;
        resolved.unwrap_or_else(|_| Err(deadline_passed()))
    }

    /// Commits a transaction that these databases of one group have prepared, in one log entry. Returns false
    /// if it has changed nothing, as for a large transaction. This node must lead.
    pub async fn commit_jointly(databases: &[Arc<Database>], transaction: Uuid) -> Result<bool, Error> {
        let mut databases = databases.to_vec();
        databases.sort_by_key(|database| database.id());
        databases.dedup_by_key(|database| database.id());
        let mut parts = Vec::new();
        for database in &databases {
            let prepared = database
                .entry
                .prepared()
                .filter(|prepared| prepared.transaction() == transaction);
            let pages = async {
                database.check_served()?;
                database.queue.prepare_key().await?;
                database.prepared_pages().await
            };
            let (Some(prepared), Ok(pages)) = (prepared, pages.await) else {
                return Ok(false);
            };
            parts.push((&database.queue, prepared, pages));
        }
        let Some(outcomes) = Queue::commit_jointly(parts) else {
            return Ok(false);
        };
        let applied = timeout(databases[0].options.commit_deadline, join_all(outcomes)).await;
        let mut versions = Vec::new();
        for outcome in applied.map_err(|_| deadline_passed())? {
            match outcome.map_err(|_| stopped())? {
                Ok(position) => versions.push(Some(position.version)),
                Err(error) if error.code == Code::CommitUnknown => return Err(error),
                Err(_) => versions.push(None),
            }
        }
        // A part is refused alone only if its database has been erased meanwhile.
        for (database, version) in databases.iter().zip(&versions) {
            OptionFuture::from(version.map(|version| database.wait_until_durable(version)))
                .await
                .transpose()?;
        }
        Ok(versions.iter().any(Option::is_some))
    }

    async fn prepared_pages(&self) -> Result<PreparedPages, Error> {
        let (pages, snapshot) = (Arc::clone(&self.group.pages), self.entry.published.load_full());
        let key = self.group.keys().cached(self.entry.id);
        let read = move || {
            let record = pages
                .record(&snapshot, PreparedPages::KEY)
                .map_err(|error| Error::read(&error))?;
            let plain = record.and_then(|it| open_record(key.as_deref(), PreparedPages::KEY, &it));
            let damaged = || {
                Error::new(
                    Code::Corrupt,
                    "the pages of a prepared transaction cannot be read",
                )
            };
            plain
                .and_then(|it| PreparedPages::decode(it).ok())
                .ok_or_else(damaged)
        };
        durable::run_blocking(read).await.map_err(|_| stopped())?
    }
}
