//! Replaces the ids of stored SQL texts in a request by the texts.
//!
//! A socket's texts belong to all of its streams, and those may run on other nodes. The ids are resolved when
//! a request arrives, because a later message may close a text before the request runs. An unknown id stays
//! in the request, and fails only its own statement.

use super::reader::Cost;
use crate::hrana::Texts;
use orion_api::Code;
use orion_api::hrana::{Error, Request};

/// Resolves the ids, and adds the copies of the texts to the request's `cost`.
pub(super) fn resolve(
    request: &mut Request,
    texts: &Texts,
    cost: &mut Cost,
    bytes_max: u64,
) -> Result<(), Error> {
    let mut resolve = |sql: &mut Option<String>, sql_id: &mut Option<i32>| {
        let Some(text) = sql_id.filter(|_| sql.is_none()).and_then(|id| texts.get(id)) else {
            return Ok(());
        };
        cost.bytes += text.len() as u64;
        if cost.bytes > bytes_max {
            let message = format!("with its stored SQL texts, the request is larger than {bytes_max} bytes");
            return Err(Error::new(Code::RequestTooLarge, message));
        }
        if !cost.reservation.try_take(text.len() as u64) {
            let message =
                "nothing was done: this node has no memory for the request (limits.body_bytes_total)";
            return Err(Error::new(Code::Overloaded, message));
        }
        (*sql, *sql_id) = (Some(text.to_owned()), None);
        Ok(())
    };
    match request {
        Request::Execute(statement) => resolve(&mut statement.sql, &mut statement.sql_id),
        Request::Batch(batch) => {
            let mut statements = batch.steps.iter_mut().map(|step| &mut step.stmt);
            statements.try_for_each(|statement| resolve(&mut statement.sql, &mut statement.sql_id))
        }
        Request::Sequence { sql, sql_id } | Request::Describe { sql, sql_id } => resolve(sql, sql_id),
        _ => Ok(()),
    }
}
