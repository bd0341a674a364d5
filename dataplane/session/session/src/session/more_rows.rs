//! [`MoreRows`] fetches the rest of a large result from the node that has it.

use super::Session;
use crate::NodeDatabases;
use crate::hrana::Databases;
use orion_api::hrana::{Error, Outcome, PipelineRequest, Request, Response, StatementResult};
use orion_api::{Code, Value};
use orion_core::memory_pool::Reservation;

/// The rows of a result that have not been fetched. Dropping it frees them.
pub struct MoreRows<D: Databases = NodeDatabases> {
    session: Session<D>,
    baton: Option<String>,
}

impl<D: Databases> Session<D> {
    /// Takes over the rows that follow those in `result`, if there are any.
    pub fn more_rows(&self, result: &mut StatementResult) -> Option<MoreRows<D>> {
        Some(MoreRows {
            baton: Some(result.more_rows.take()?),
            session: self.clone(),
        })
    }
}

impl<D: Databases> MoreRows<D> {
    /// Whether all rows have been fetched.
    pub fn is_done(&self) -> bool {
        self.baton.is_none()
    }

    /// Returns the next rows and the memory for them. After an error, the rest is lost.
    pub async fn fetch(&mut self) -> Result<(Vec<Vec<Value>>, Reservation), Error> {
        // The baton stays until a reply replaces it, so that a failure is never taken for the end.
        let (baton, requests) = (self.baton.clone(), vec![Request::FetchRows]);
        let mut reply = self
            .session
            .pipeline(PipelineRequest { baton, requests }, 0)
            .await?;
        match reply.outcomes.pop() {
            Some(Outcome::Ok(Response::Execute(result))) => {
                self.baton = result.more_rows;
                Ok((result.rows, reply.reservation))
            }
            Some(Outcome::Error(error)) => Err(error),
            _ => Err(Error::new(Code::Internal, "the reply has no rows")),
        }
    }
}

impl<D: Databases> Drop for MoreRows<D> {
    fn drop(&mut self) {
        if let Some(baton) = self.baton.take() {
            self.session.close_later(baton);
        }
    }
}
