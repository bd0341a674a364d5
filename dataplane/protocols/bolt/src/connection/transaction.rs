//! `BEGIN`, `RUN`, `PULL` and `COMMIT`. A query runs to its end at `RUN`, and `PULL` hands out its records.

use super::{Connection, Stop, entry};
use crate::call::{Answer, Call, LARGE_BYTES, ROUTE, Summary};
use crate::error::{COMMIT_UNKNOWN, Failure, INVALID, UNAVAILABLE};
use crate::packstream::{Reader, packed};
use crate::{Server, frames};
use bytes::Bytes;
use orion_core::contention::block_in_place_if;
use orion_core::memory_pool::Reservation;
use orion_core::traffic::BOLT;
use orion_graph::{Name, Value};
use orion_session::Session;
use std::time::{Duration, Instant};

/// LIMIT: the results of a transaction that its client has not read to their end.
const OPEN_RESULTS_MAX: usize = 64;

/// Well within the time that a transaction may be idle by default.
const KEEP_ALIVE: Duration = Duration::from_millis(500);

/// An explicit transaction, or one query with its unread result. Dropping it rolls it back.
pub(super) struct Transaction {
    database: Name,
    session: Session,
    call: Call,
    queries: i64,
    results: Vec<Open>,
    /// The newest state that it has seen.
    bookmark: Option<Bytes>,
    /// When its database last heard of it.
    asked: Instant,
}

struct Open {
    id: i64,
    records: Bytes,
    summary: Summary,
    _reservation: Reservation,
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.call
            .baton
            .take()
            .into_iter()
            .for_each(|baton| self.session.close_later(baton));
    }
}

impl Transaction {
    async fn ask(&mut self, server: &Server, query: &[u8]) -> Result<Open, Failure> {
        BOLT.request();
        let (body, _reservation) = self.session.ask(server, ROUTE, self.call.encode(query)).await?;
        let Answer {
            records,
            summary,
            baton,
        } = Answer::decode(body)?;
        (self.call.baton, self.bookmark) = (baton, Some(Bytes::copy_from_slice(&summary.bookmark)));
        self.asked = Instant::now();
        Ok(Open {
            id: self.queries,
            records,
            summary,
            _reservation,
        })
    }
}

fn out_of_turn(what: &str) -> Failure {
    Failure::new(INVALID, format!("the message is out of turn: {what}"))
}

impl Connection {
    pub(super) async fn begin(&mut self, extra: &Value, is_explicit: bool) -> Result<Transaction, Failure> {
        let (database, session) = self.database(extra).await?;
        let time = match entry(extra, "tx_timeout") {
            Value::Integer(millis @ 1..) => Some(Duration::from_millis(millis.cast_unsigned())),
            _ => None,
        };
        let call = Call {
            dialect: self.dialect,
            is_explicit,
            is_read_only: entry(extra, "mode").as_str() == Some("r"),
            time,
            bookmarks: entry(extra, "bookmarks"),
            baton: None,
        };
        let session = time.map(|time| session.asking_for(time)).unwrap_or(session);
        Ok(Transaction {
            database,
            session,
            call,
            queries: 0,
            results: Vec::new(),
            bookmark: None,
            asked: Instant::now(),
        })
    }

    pub(super) async fn run(&mut self, mut message: Reader<'_>) -> Result<(), Failure> {
        let (all, began) = (message.rest, Instant::now());
        block_in_place_if(all.len() > LARGE_BYTES, || {
            message.text().and_then(|_| message.raw())
        })?;
        let query = &all[..all.len() - message.rest.len()];
        let transaction = match self.transaction.take() {
            Some(transaction)
                if transaction.call.is_explicit && transaction.results.len() < OPEN_RESULTS_MAX =>
            {
                transaction
            }
            Some(_) => return Err(out_of_turn("earlier results must be read or discarded first")),
            None => self.begin(&message.small()?, false).await?,
        };
        let transaction = self.transaction.insert(transaction);
        let is_explicit = transaction.call.is_explicit;
        let result = transaction
            .ask(&self.server, query)
            .await
            .map_err(|failure| match &*failure.code {
                COMMIT_UNKNOWN if is_explicit => Failure::new(
                    UNAVAILABLE,
                    "another node did not respond; the transaction was rolled back",
                ),
                _ => failure,
            })?;
        let (fields, id) = (result.summary.fields.clone(), is_explicit.then_some(result.id));
        transaction.queries += 1;
        transaction.results.push(result);
        self.success(&[
            ("fields", &fields),
            ("qid", &packed(id)),
            ("t_first", &packed(began.elapsed().as_millis() as i64)),
        ]);
        Ok(())
    }

    pub(super) async fn pull(&mut self, extra: &Value, is_wanted: bool) -> Result<(), Stop> {
        let transaction = self
            .transaction
            .as_mut()
            .ok_or_else(|| out_of_turn("no query has run"))?;
        let id = if let Value::Integer(id @ 0..) = entry(extra, "qid") {
            id
        } else {
            transaction.queries - 1
        };
        let position = transaction.results.iter().position(|result| result.id == id);
        let mut result = transaction
            .results
            .swap_remove(position.ok_or_else(|| out_of_turn("that query has no open result"))?);
        // A client that reads records is not idle.
        if transaction.call.baton.is_some() && transaction.asked.elapsed() > KEEP_ALIVE {
            transaction
                .ask(&self.server, &[packed("FINISH"), packed(Value::Null)].concat())
                .await?;
        }
        let mut length = 0;
        match entry(extra, "n") {
            Value::Integer(-1) => length = result.records.len(),
            Value::Integer(count @ 1..) => {
                _ = (0..count).all(|_| frames::find_end(&result.records, &mut length))
            }
            _ => {
                return Err(
                    Failure::new(INVALID, "the number of records must be positive, or -1 for all").into(),
                );
            }
        }
        let records = result.records.split_to(length.min(result.records.len()));
        let (database, is_explicit) = (packed(transaction.database.clone()), transaction.call.is_explicit);
        if is_wanted {
            self.write(&records).await.map_err(Stop::Ended)?;
        }
        if !result.records.is_empty() {
            if let Some(transaction) = &mut self.transaction {
                transaction.results.push(result);
            }
            self.success(&[("has_more", &packed(true))]);
            return Ok(());
        }
        let Summary {
            type_,
            stats,
            plan,
            bookmark,
            ..
        } = &result.summary;
        let all: [(_, &[u8]); _] = [
            ("bookmark", bookmark),
            ("type", type_),
            ("stats", stats),
            ("plan", plan),
            ("db", &database),
            ("t_last", &[0]),
        ];
        self.success(&all[usize::from(is_explicit)..]);
        self.transaction.take_if(|_| !is_explicit);
        Ok(())
    }

    pub(super) async fn commit(&mut self) -> Result<(), Failure> {
        let transaction = self
            .transaction
            .take()
            .filter(|transaction| transaction.call.is_explicit);
        let mut transaction = transaction.ok_or_else(|| out_of_turn("no transaction has begun"))?;
        if transaction.call.baton.is_some() {
            transaction.ask(&self.server, &[]).await?;
        }
        self.success(
            transaction
                .bookmark
                .as_deref()
                .map(|bookmark| ("bookmark", bookmark))
                .as_slice(),
        );
        Ok(())
    }

    /// Waits for the rollback, so that the client's next transaction does not wait for the write lock.
    pub(super) async fn roll_back(&mut self) {
        if let Some(mut transaction) = self.transaction.take()
            && let Some(baton) = transaction.call.baton.take()
        {
            Box::pin(transaction.session.close(baton)).await;
        }
    }
}
