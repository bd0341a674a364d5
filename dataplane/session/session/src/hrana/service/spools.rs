//! Keeps the rows of large results until their clients fetch them.
//!
//! Each such result is a stream of its own, without a connection. So its baton leads to this node, is valid
//! once and for this database only, and expires like any other.

use super::{Answer, Outcomes, Service, Stream};
use crate::hrana::{Target, Texts, result};
use orion_api::Code;
use orion_api::hrana::{Outcome, Response, StatementResult};
use orion_core::durable;
use orion_engine::database::{Error, Position};
use orion_sqlite::sql::Spool;
use std::time::{Duration, Instant};

/// A fetch ends with the part that brings it to this size.
const FETCH_BYTES: u64 = 1 << 20;

/// The rest of a result, and the state that it was read from.
pub(super) type Spooled = Box<(Spool, Position)>;

impl<T: Target> Service<T> {
    /// Gives each result that has a spool the baton for it. `spools` are in the order of those results.
    pub(super) fn keep_spools(
        &self,
        database: &T,
        outcomes: &mut [Outcome],
        spools: Vec<Spool>,
        seen: Position,
    ) {
        let results = outcomes.iter_mut().flat_map(Outcome::results_mut);
        for (baton, spool) in results.filter_map(|it| it.more_rows.as_mut()).zip(spools) {
            let mut stream = Stream::new(Texts::default());
            stream.spooled = Some(Box::new((spool, seen)));
            let lease = self.streams.open(database.id(), database.secret());
            *baton = lease.give_back(stream, Instant::now());
        }
    }

    /// Answers a `fetch_rows` request.
    pub(super) async fn fetch_rows(&self, database: &T, baton: Option<&str>) -> Result<Answer, Error> {
        let (lease, mut stream) = self.lend(database, baton).map_err(|error| match error.code {
            Code::StreamExpired if error.elsewhere.is_none() => Error::new(
                Code::StreamExpired,
                "the rest of the result was discarded, because it was not read for five minutes or its node has restarted; run the statement again",
            ),
            _ => error,
        })?;
        let (Some(lease), Some(mut spooled)) = (lease, stream.spooled.take()) else {
            let message = "the baton of fetch_rows must be the more_rows of a result";
            return Err(Error::new(Code::HranaProtoError, message));
        };
        let seen = spooled.1;
        let mut share = self
            .reserve(database, FETCH_BYTES + spooled.0.part_bytes_max())
            .await?;
        let read = durable::run_blocking(move || {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while bytes < FETCH_BYTES && !spooled.0.is_done() {
                let (part, length) = spooled.0.read()?;
                rows.extend(part);
                bytes += length;
            }
            // A finished file is closed here, because that can take long.
            Ok((rows, bytes, Some(spooled).filter(|it| !it.0.is_done())))
        });
        let read = read
            .await
            .map_err(|error| Error::new(Code::Unavailable, error.to_string()))?;
        let outcome = match read {
            Ok((rows, bytes, rest)) => {
                share.cover(bytes);
                database.pay_for(bytes).await;
                stream.spooled = rest;
                let more_rows = (stream.spooled.is_some()).then(|| lease.give_back(stream, Instant::now()));
                Outcome::Ok(Response::Execute(StatementResult {
                    rows,
                    more_rows,
                    ..StatementResult::default()
                }))
            }
            Err(error) => Outcome::Error(result::error(&error)),
        };
        Ok(Answer {
            baton: None,
            outcomes: Outcomes::Fresh(vec![outcome]),
            seen,
            staleness: Duration::ZERO,
            idempotency: None,
            share,
        })
    }
}
