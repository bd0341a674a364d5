//! [`Schemas`] remembers which schema each database has, so that a search need not open them all.
//!
//! A node reads a schema only when a search asks for it, and again when the database has changed.

use crate::executors::Local;
use futures::{FutureExt, StreamExt, stream};
use orion_api::admin::SchemaId;
use orion_api::{DatabaseId, Epoch, Version};
use orion_engine::node::Node;
use orion_group::group::{Database, Group};
use orion_migrate::Outline;
use orion_session::Sessions;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// LIMIT: the databases that are read at a time.
const READS_AT_ONCE: usize = 16;

/// How long a search waits for schemas. Another server of the fleet waits three seconds for its answer.
const WAIT: Duration = Duration::from_secs(1);

/// A database and its group.
pub(crate) type Located = (Arc<Group>, Arc<Database>);

pub(crate) struct Schemas {
    node: Arc<Node>,
    sessions: Arc<Sessions>,
    known: Mutex<HashMap<DatabaseId, Known>>,
    /// Held by the one task that reads schemas.
    reading: Arc<tokio::sync::Mutex<()>>,
}

struct Known {
    schema: Arc<SchemaId>,
    read_at: Instant,
    /// `None` if the read has failed.
    position: Option<(Epoch, Version)>,
}

fn position(entry: &Database) -> (Epoch, Version) {
    (entry.epoch, entry.published.load().version)
}

impl Schemas {
    pub fn new(node: Arc<Node>, sessions: Arc<Sessions>) -> Arc<Schemas> {
        Arc::new(Schemas {
            node,
            sessions,
            known: Mutex::default(),
            reading: Arc::default(),
        })
    }

    /// The schema that was read last.
    pub fn get(&self, id: DatabaseId) -> Option<Arc<SchemaId>> {
        self.known.lock().get(&id).map(|known| Arc::clone(&known.schema))
    }

    /// Reads the schemas that may have changed, unless they were read within `age`. Returns after a short
    /// time, with the number of those that are still being read.
    pub async fn refresh(self: &Arc<Self>, all: &[Located], age: Duration) -> u64 {
        let asked_at = Instant::now();
        let stale = || {
            let known = self.known.lock();
            let is_fresh = |entry: &Database| {
                (known.get(&entry.id))
                    .is_some_and(|it| it.read_at + age >= asked_at || it.position == Some(position(entry)))
            };
            Vec::from_iter(all.iter().filter(|(_, entry)| !is_fresh(entry)).cloned())
        };
        let read = async {
            while !stale().is_empty() {
                let turn = Arc::clone(&self.reading).lock_owned().await;
                let (this, stale) = (Arc::clone(self), stale());
                self.node.spawn_maintenance(Box::pin(async move {
                    this.read_all(stale).await;
                    drop(turn);
                }));
                drop(self.reading.lock().await);
            }
        };
        match tokio::time::timeout(WAIT, read).await {
            Ok(()) => 0,
            Err(_) => stale().len() as u64,
        }
    }

    async fn read_all(self: Arc<Self>, all: Vec<Located>) {
        let mut distinct = {
            let (known, groups) = (&mut *self.known.lock(), self.node.groups.live());
            known.retain(|id, _| groups.iter().any(|group| group.catalog.get(*id).is_some()));
            HashSet::<Arc<SchemaId>>::from_iter(known.values().map(|known| Arc::clone(&known.schema)))
        };
        let reads = stream::iter(all).map(|located| Arc::clone(&self).read(located).boxed());
        let mut reads = reads.buffer_unordered(READS_AT_ONCE).boxed();
        while let Some((id, mut known)) = reads.next().await {
            known.schema = distinct.get(&known.schema).cloned().unwrap_or(known.schema);
            distinct.insert(Arc::clone(&known.schema));
            self.known.lock().insert(id, known);
        }
    }

    async fn read(self: Arc<Self>, (group, entry): Located) -> (DatabaseId, Known) {
        let (read_at, position) = (Instant::now(), position(&entry));
        let local = Local {
            sessions: &self.sessions,
            target: self.node.databases.open(group, &entry),
        };
        let schema = Outline::read(&local).await.ok().map(|outline| outline.id());
        let unreadable = || SchemaId {
            version: None,
            fingerprint: SchemaId::UNREADABLE.to_owned(),
        };
        let known = Known {
            position: schema.is_some().then_some(position),
            schema: Arc::new(schema.unwrap_or_else(unreadable)),
            read_at,
        };
        (entry.id, known)
    }
}
