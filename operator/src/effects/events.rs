//! Publishes Kubernetes Events (`events.k8s.io/v1`) without delaying a reconcile.
//!
//! [`Events::publish`] puts each [`Notice`] into a bounded queue, and drops it if the queue is full. A
//! background [`Publisher`] sends the queue through kube's [`Recorder`], using a client that has its own rate
//! limit. A repetition within [`SUPPRESS_FOR`] is dropped. A later one within [`SERIES_FOR`] increments the
//! count of the existing Event.
//!
//! LIMIT: only this process knows what it has published. After a leader change the same Event may be
//! published again.

use crate::names::MANAGER;
use crate::plan::Notice;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Client;
use kube::runtime::events::{Event, EventType, Recorder, Reporter};
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// The capacity of the queue. Further Events are dropped.
const WAITING_MAX: usize = 1000;

/// For how long a repetition of an Event is dropped.
const SUPPRESS_FOR: Duration = Duration::from_secs(10);

/// For how long a [`Recorder`] remembers an Event, and so can add a repetition to its series.
const SERIES_FOR: Duration = Duration::from_secs(360);

/// The API server's limit for the length of a note.
const NOTE_BYTES_MAX: usize = 1024;

/// The handle through which reconciles publish Events.
#[derive(Clone)]
pub struct Events {
    sender: mpsc::Sender<(ObjectReference, Notice)>,
}

impl Events {
    /// Returns the handle, and a future that sends Events until the last handle is dropped. `instance` names
    /// this replica in each Event.
    pub fn new(client: Client, instance: &str) -> (Events, impl Future<Output = ()> + Send + use<>) {
        let (sender, waiting) = mpsc::channel(WAITING_MAX);
        let publisher = Publisher {
            client,
            reporter: Reporter {
                controller: MANAGER.to_owned(),
                // The API server accepts at most 128 characters.
                instance: Some(instance.chars().take(128).collect()),
            },
            series: HashMap::new(),
        };
        (Events { sender }, publisher.run(waiting))
    }

    /// Queues Events about `object`. Never waits.
    pub(crate) fn publish(&self, object: &ObjectReference, notices: impl IntoIterator<Item = Notice>) {
        for notice in notices {
            if self.sender.try_send((object.clone(), notice)).is_err() {
                tracing::debug!("the Event queue is full; dropping an Event");
            }
        }
    }
}

/// An Event that was published, with its repetitions.
struct Series {
    /// A recorder merges Events that differ only in their note, and keeps the first note. Our notes name
    /// members and databases, so each series has its own recorder.
    recorder: Recorder,
    last: Instant,
}

/// The identity of a series: the object's uid, the reason and the note.
type Key = (Option<String>, String, String);

struct Publisher {
    client: Client,
    reporter: Reporter,
    series: HashMap<Key, Series>,
}

impl Publisher {
    async fn run(mut self, mut waiting: mpsc::Receiver<(ObjectReference, Notice)>) {
        while let Some((object, notice)) = waiting.recv().await {
            if let Err(error) = self.publish(&object, &notice).await {
                tracing::info!(%error, reason = notice.reason, "failed to publish an Event");
            }
        }
    }

    async fn publish(&mut self, object: &ObjectReference, notice: &Notice) -> kube::Result<()> {
        self.series.retain(|_, series| series.last.elapsed() < SERIES_FOR);
        let key = (object.uid.clone(), notice.reason.clone(), notice.note.clone());
        let event = event_of(notice);
        if let Some(series) = self.series.get_mut(&key) {
            if series.last.elapsed() < SUPPRESS_FOR {
                return Ok(());
            }
            series.last = Instant::now();
            match series.recorder.publish(&event, object).await {
                // The API server no longer has the Event, so a new series starts.
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                other => return other,
            }
        }
        let recorder = Recorder::new(self.client.clone(), self.reporter.clone());
        recorder.publish(&event, object).await?;
        let last = Instant::now();
        self.series.insert(key, Series { recorder, last });
        Ok(())
    }
}

fn event_of(notice: &Notice) -> Event {
    Event {
        type_: match notice.is_warning {
            true => EventType::Warning,
            false => EventType::Normal,
        },
        reason: notice.reason.clone(),
        note: Some(shortened(&notice.note).to_owned()),
        action: notice.action.to_owned(),
        secondary: None,
    }
}

fn shortened(note: &str) -> &str {
    let mut end = note.len().min(NOTE_BYTES_MAX);
    while !note.is_char_boundary(end) {
        end -= 1;
    }
    &note[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_is_cut_between_characters() {
        assert_eq!(shortened("short"), "short");
        let long = "€".repeat(400);
        assert_eq!(shortened(&long), "€".repeat(341));
    }
}
