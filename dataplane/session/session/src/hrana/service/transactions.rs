//! Runs units other than pipelines in the write transaction of a stream.

use super::{Plan, Service, StreamTarget, Target, Texts, ended_here};
use orion_api::Code;
use orion_api::hrana::{Outcome, Request, Statement};
use orion_engine::database::{Access, Error, Finished, RequestOptions, Work};
use std::time::Instant;

impl<T: Target> Service<T> {
    /// Runs `work` in the transaction of a baton, or else in a new one. Returns the next baton if the
    /// transaction is still open. An error ends the stream.
    pub(crate) async fn transact<W: Work>(
        &self,
        database: &T,
        baton: Option<&str>,
        work: W,
        options: &RequestOptions,
    ) -> Result<(Finished<W>, Option<String>), Error> {
        let mut lent = self.stream(database, baton, options).await?;
        if baton.is_none() {
            let begin = vec![Request::Execute(Statement::new("BEGIN IMMEDIATE"))];
            let plan = Plan::new(begin, &mut Texts::default());
            let begun = self.execute(database, &mut lent, plan, options).await?;
            if let Some(Outcome::Error(error)) = begun.work.into_outcomes().0.pop() {
                return Err(Error::new(
                    error.known_code().unwrap_or(Code::Internal),
                    error.message,
                ));
            }
        }
        let (lease, stream) = lent;
        let writer = stream
            .connection
            .as_ref()
            .filter(|_| stream.holds_turn() && options.access == Access::Write);
        let writer = &writer.ok_or_else(rolled_back)?.stream;
        let finished = writer.run(work, options).await;
        let finished = finished.map_err(|error| {
            if error.elsewhere.is_some() {
                ended_here(error)
            } else {
                error
            }
        })?;
        let baton = (!writer.is_autocommit()).then(|| {
            let lease = lease.unwrap_or_else(|| self.streams.open(database.id(), database.secret()));
            lease.give_back(stream, Instant::now())
        });
        Ok((finished, baton))
    }
}

pub(crate) fn rolled_back() -> Error {
    let message =
        "the transaction was rolled back, because it was idle or open for too long, or lost its leader";
    Error::new(Code::StreamExpired, message)
}
