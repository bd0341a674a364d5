//! The [`Cursors`] of a node: results that their clients have not read to the end.

use crate::call::Reply;
use crate::error::{BAD_REQUEST, NO_CURSOR, RESOURCE_LIMIT, fail};
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_core::memory_pool::Reservation;
use orion_graph::Result;
use orion_graph::value::map;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// LIMIT: the open cursors of a database.
const CURSORS_MAX: usize = 1000;

/// The database and the token that a cursor belongs to.
type Owner = (DatabaseId, Option<String>);

/// A whole result.
pub(crate) struct Cursor {
    /// For each batch, the JSON of its values with commas between them. There is at least one.
    pub batches: Vec<Bytes>,
    /// The attributes that each reply has, as JSON without braces.
    pub attributes: String,
    /// How long it lasts after each request.
    pub lifetime: Duration,
    /// Whether the last batch that was sent can be asked for again.
    pub allows_retry: bool,
}

struct Open {
    cursor: Cursor,
    token: Option<String>,
    /// The number of batches that were sent.
    sent: usize,
    expires: Instant,
    _reservation: Reservation,
}

#[derive(Default)]
pub(crate) struct Cursors(Mutex<HashMap<DatabaseId, HashMap<String, Open>>>);

impl Cursor {
    /// The reply with a batch. Their numbers start at 1.
    pub fn reply(&self, status: u16, id: &str, number: usize) -> Reply {
        let more = match number < self.batches.len() {
            true => format!("true,\"id\":\"{id}\",\"nextBatchId\":\"{}\"", number + 1),
            false => "false".to_owned(),
        };
        let end = format!(
            "],\"hasMore\":{more},{},\"error\":false,\"code\":{status}}}",
            self.attributes
        );
        Reply {
            status,
            headers: Vec::new(),
            body: [b"{\"result\":[", &self.batches[number - 1][..], end.as_bytes()]
                .concat()
                .into(),
        }
    }
}

impl Cursors {
    /// Returns the first batch. If there are more, the cursor takes over the memory in `reservation`.
    pub fn open(
        self: &Arc<Self>,
        cursor: Cursor,
        (database, token): Owner,
        reservation: &mut Reservation,
    ) -> Result<Reply> {
        let id = (rand::random::<u64>() >> 11).to_string();
        let reply = cursor.reply(201, &id, 1);
        if cursor.batches.len() > 1 {
            let (mut all, expires) = (self.0.lock(), Instant::now() + cursor.lifetime);
            let own = all.entry(database).or_default();
            if own.len() >= CURSORS_MAX {
                return fail(
                    RESOURCE_LIMIT,
                    format!("the query has run, but the database has {CURSORS_MAX} open cursors"),
                );
            }
            let _reservation = std::mem::replace(reservation, reservation.another());
            own.insert(
                id.clone(),
                Open {
                    cursor,
                    token,
                    sent: 1,
                    expires,
                    _reservation,
                },
            );
            tokio::spawn(Arc::clone(self).expire(database, id));
        }
        Ok(reply)
    }

    async fn expire(self: Arc<Self>, database: DatabaseId, id: String) {
        loop {
            let expires = self
                .0
                .lock()
                .get(&database)
                .and_then(|own| own.get(&id))
                .map(|open| open.expires);
            let Some(expires) = expires.filter(|expires| *expires > Instant::now()) else {
                break;
            };
            tokio::time::sleep_until(expires).await;
        }
        let mut all = self.0.lock();
        all.entry(database).or_default().remove(&id);
        if all[&database].is_empty() {
            all.remove(&database);
        }
    }

    /// Sends the next batch or the one with a number, or closes the cursor.
    pub fn go_on(
        &self,
        method: &str,
        id: &str,
        number: Option<&str>,
        (database, token): &Owner,
    ) -> Result<Reply> {
        let mut all = self.0.lock();
        let Some(own) = all
            .get_mut(database)
            .filter(|own| own.get(id).is_some_and(|open| open.token == *token))
        else {
            return fail(NO_CURSOR, "cursor not found");
        };
        let (Some(mut open), "POST" | "PUT") = (own.remove(id), method) else {
            return Ok(Reply::envelope(202, map([("id", id.into())])));
        };
        let number = number.map_or(open.sent + 1, |digits| digits.parse().unwrap_or(0));
        let is_valid = (number == open.sent + 1 && number <= open.cursor.batches.len())
            || (number == open.sent && open.cursor.allows_retry);
        let reply = is_valid.then(|| open.cursor.reply(200, id, number));
        (open.sent, open.expires) = (
            if is_valid { number } else { open.sent },
            Instant::now() + open.cursor.lifetime,
        );
        if open.sent < open.cursor.batches.len() || open.cursor.allows_retry {
            own.insert(id.to_owned(), open);
        }
        reply.map_or_else(
            || {
                fail(
                    BAD_REQUEST,
                    "the batch is not the next one, or the last one of a cursor with allowRetry",
                )
            },
            Ok,
        )
    }
}
