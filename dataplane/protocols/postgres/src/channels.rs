//! LISTEN and NOTIFY, on the notifications of `orion-actions`.

use crate::error::{Error, state};
use crate::executor::{Executor, Work};

use orion_actions::notifications::{Listener, Notification};
use orion_session::notifications::{self, cut};
use pgwire::messages::response::NotificationResponse;
use std::collections::{BTreeMap, HashSet};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

/// LIMIT: the channels of a connection, and the notifications of a transaction among which repeated ones are dropped.
const COUNT_MAX: usize = 10_000;

/// The notifications that are read ahead. Later ones wait in the database.
const INBOX: usize = 16;

type Inbox = mpsc::Receiver<Result<Notification, orion_session::Error>>;

#[derive(Default)]
pub(crate) struct Channels {
    /// Each with the id of the last notification before its LISTEN.
    listening: BTreeMap<String, i64>,
    /// These take effect when the transaction commits.
    changes: Vec<Change>,
    /// The channels and payloads of the transaction.
    sent: HashSet<(String, String)>,
    reader: Option<(Inbox, AbortOnDropHandle<()>)>,
}

enum Change {
    Listen(String, i64),
    Unlisten(Option<String>),
}

impl Channels {
    pub fn is_listening(&self) -> bool {
        self.reader.is_some()
    }

    pub fn unlisten(&mut self, channel: Option<String>) {
        if self.is_listening() {
            self.changes
                .push(Change::Unlisten(channel.as_deref().map(cut).map(str::to_owned)));
        }
    }

    /// Called at a savepoint, whose rollback may undo a notification.
    pub fn forget_sent(&mut self) {
        self.sent.clear();
    }

    pub fn end_transaction(&mut self, commits: bool) {
        self.forget_sent();
        for change in self.changes.drain(..).filter(|_| commits) {
            match change {
                Change::Listen(channel, after) => drop(self.listening.entry(channel).or_insert(after)),
                Change::Unlisten(Some(channel)) => drop(self.listening.remove(&channel)),
                Change::Unlisten(None) => self.listening.clear(),
            }
        }
        if self.listening.is_empty() {
            self.reader = None;
        }
    }

    /// Waits for a notification on one of the channels. This is cancel-safe.
    ///
    /// INVARIANT: a connection that may miss notifications ends, so that its client knows.
    pub async fn next(&mut self) -> Result<NotificationResponse, Error> {
        while let Some((inbox, _)) = &mut self.reader
            && let Some(next) = inbox.recv().await
        {
            let Notification {
                id,
                sender,
                channel,
                payload,
            } = next.map_err(|error| Error::from(error).fatal())?;
            if self.listening.get(&channel).is_some_and(|after| id > *after) {
                return Ok(NotificationResponse::new(sender, channel, payload));
            }
        }
        std::future::pending().await
    }
}

fn read_ahead(mut listener: Listener) -> (Inbox, AbortOnDropHandle<()>) {
    let (sender, inbox) = mpsc::channel(INBOX);
    let read = async move {
        loop {
            match listener.next().await {
                Ok(notifications) => {
                    for notification in notifications {
                        drop(sender.send(Ok(notification)).await);
                    }
                }
                Err(error) => return drop(sender.send(Err(error)).await),
            }
        }
    };
    (inbox, AbortOnDropHandle::new(tokio::spawn(read)))
}

impl Executor {
    pub async fn listen(&mut self, channel: &str) -> Result<(), Error> {
        if self.channels.listening.len() + self.channels.changes.len() >= COUNT_MAX {
            let message = format!("a connection can listen on {COUNT_MAX} channels");
            return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let listener = Listener::start(&self.actions, self.stream.session()).await?;
        self.channels
            .changes
            .push(Change::Listen(cut(channel).to_owned(), listener.last_id()));
        self.channels.reader.get_or_insert_with(|| read_ahead(listener));
        Ok(())
    }

    /// Creates the table of notifications, unless it exists.
    pub async fn prepare_notifications(&mut self) -> Result<(), Error> {
        let mut statements = notifications::statements(0, "", "");
        statements.truncate(1);
        self.perform(Work::of_writes(statements), false).await.map(drop)
    }

    /// Adds a notification to the transaction.
    pub async fn notify(&mut self, channel: &str, payload: &str) -> Result<(), Error> {
        let channel = notifications::checked(channel, payload)
            .map_err(|why| Error::new(state::INVALID_PARAMETER_VALUE, why))?;
        let notification = (channel.to_owned(), payload.to_owned());
        if self.channels.sent.contains(&notification) {
            return Ok(());
        }
        let work = Work::of_writes(notifications::statements(self.settings.pid(), channel, payload));
        self.perform(work, false).await?;
        if self.channels.sent.len() < COUNT_MAX {
            self.channels.sent.insert(notification);
        }
        Ok(())
    }
}
