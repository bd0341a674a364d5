//! Runs statements in a transaction. Each is checked and planned anew with its values, so a prepared
//! statement follows the changes of its table.

mod changes;
mod conditions;
mod definitions;
mod functions;
mod relations;
mod restrictions;
mod select;
mod selection;
mod terms;
mod write;

pub(crate) use select::{Page, Query};
pub(crate) use terms::Binder;

use crate::error::invalid;
use crate::job::Job;
use crate::store::{Layout, Store};
use crate::syntax::{Parsed, Statement};
use crate::wire::{Metadata, void};
use orion_graph::{Context, Result};
use write::Mutation;

/// Returns the body of the job's result. The statements take `present` for the time.
///
/// INVARIANT: unless the job defines a table or an index, it has changed nothing after an error with a
/// number.
pub(crate) fn run(
    job: &Job,
    keyspace: &str,
    context: &mut Context<'_>,
    present: jiff::Timestamp,
) -> Result<Vec<u8>> {
    let (mut mutations, mut kind, mut positions) = (Vec::new(), job.batch, 0);
    for (parsed, values) in &job.parts {
        let mut binder = Binder::new(parsed, values, present)?;
        let writes = match &parsed.statement {
            Statement::Write(write) => std::slice::from_ref(&**write),
            _ if job.batch.is_some() => {
                return invalid("only UPDATE, INSERT and DELETE statements are allowed in a batch");
            }
            Statement::Batch(own, writes) => {
                kind = Some(*own);
                writes
            }
            Statement::Select(select) => {
                let layout = &Layout::named(context, &select.table)?;
                return Query::new(select, &layout.table, &mut binder)?.run(
                    keyspace,
                    &mut Store { context, layout },
                    &job.page,
                );
            }
            Statement::Define(name, definition, is_optional) => {
                return definitions::run(keyspace, name, definition, *is_optional, context);
            }
            Statement::Keyspace(..) | Statement::Use | Statement::Describe(..) => return Ok(void()),
        };
        for write in writes {
            let layout = Layout::named(context, &write.table)?;
            let timestamp = job
                .timestamp
                .filter(|_| write.condition.is_none())
                .unwrap_or(present.as_microsecond());
            let mutation = Mutation::new(write, layout, &mut binder, timestamp, &mut positions)?;
            context.reserve(mutation.bytes())?;
            mutations.push(mutation);
        }
    }
    changes::apply(keyspace, &mutations, kind, context)
}

/// Returns the metadata of a statement's variables and of its result.
pub(crate) fn prepare(parsed: &Parsed, keyspace: &str, context: &mut Context<'_>) -> Result<Vec<u8>> {
    let mut binder = Binder::without_values(context.now);
    let writes = match &parsed.statement {
        Statement::Select(select) => {
            return Query::prepare(select, keyspace, &Layout::named(context, &select.table)?.table);
        }
        Statement::Write(write) => std::slice::from_ref(&**write),
        Statement::Batch(_, writes) => writes,
        _ => &[],
    };
    for write in writes {
        Mutation::new(
            write,
            Layout::named(context, &write.table)?,
            &mut binder,
            0,
            &mut 0,
        )?;
    }
    let table = writes
        .first()
        .map(|write| write.table.clone())
        .unwrap_or_default();
    Ok(Metadata {
        keyspace: keyspace.to_owned(),
        table,
        columns: binder.variables(),
    }
    .prepared(None))
}
