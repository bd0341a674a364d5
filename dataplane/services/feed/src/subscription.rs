//! A [`Subscription`] is the body of one response: it reads while there are events, and waits in between.
//!
//! It waits by polling the local replica's version, which takes no SQL. A commit thus wakes no subscriber,
//! and a busy database's commits are read in batches.

use crate::Server;
use crate::permits::Permit;
use crate::reader::{Item, Reader};
use futures::{Stream, StreamExt, stream};
use orion_api::{Code, Kind, Version};
use orion_web::HttpError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The pause after a failed read, and between reads of a database on other nodes.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// An idle subscription reads this often, which checks its token and keeps proxies from closing it.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// A subscription ends after this time without a successful read, so that the client can try another node.
const OUTAGE_MAX: Duration = Duration::from_secs(10);

pub(crate) struct Subscription {
    server: Arc<Server>,
    reader: Reader,
    /// The local version from just before the last read.
    version: Option<Version>,
    permit: Permit,
}

impl Subscription {
    pub(crate) fn new(server: Arc<Server>, reader: Reader, permit: Permit) -> Subscription {
        Subscription {
            server,
            reader,
            version: None,
            permit,
        }
    }

    /// Returns the stream of pages, which starts with `first`. A failure ends it.
    pub(crate) fn into_stream(self, first: Vec<Item>) -> impl Stream<Item = Result<Vec<Item>, HttpError>> {
        let stopped = self.server.stop.clone().cancelled_owned();
        let rest = stream::try_unfold(self, |mut it| async move { Ok(Some((it.next().await?, it))) });
        stream::iter([Ok(first)]).chain(rest).take_until(stopped)
    }

    async fn next(&mut self) -> Result<Vec<Item>, HttpError> {
        let heartbeat = Instant::now() + HEARTBEAT;
        loop {
            match self.reader.is_at_end() {
                true => self.wait_for_commit(heartbeat).await,
                // A read may complete without waiting, and other connections share this thread.
                false => tokio::task::yield_now().await,
            }
            let items = self.read().await?;
            if !items.is_empty() || Instant::now() >= heartbeat {
                return Ok(items);
            }
        }
    }

    async fn wait_for_commit(&self, deadline: Instant) {
        loop {
            sleep(POLL_INTERVAL).await;
            match (self.server.version)(self.permit.database()) {
                None => return sleep(RETRY_INTERVAL).await,
                version if version != self.version || Instant::now() >= deadline => return,
                Some(_) => {}
            }
        }
    }

    async fn read(&mut self) -> Result<Vec<Item>, HttpError> {
        let deadline = Instant::now() + OUTAGE_MAX;
        loop {
            self.version = (self.server.version)(self.permit.database());
            match self.reader.read().await {
                Err(error) if is_transient(error.code) && Instant::now() < deadline => {
                    sleep(RETRY_INTERVAL).await
                }
                result => return result,
            }
        }
    }
}

fn is_transient(code: Code) -> bool {
    let kind = code.kind();
    orion_web::status(kind).is_server_error() || matches!(kind, Kind::Quota | Kind::Timeout)
}
