//! Prepares statements, and runs those that SQL text has prepared or that set user variables.

use super::Executor;
use crate::counts::Done;
use crate::error::own;
use crate::prepared::{Prepared, parse, several_statements};
use crate::rows::Reply;
use crate::variables::Typed;
use orion_api::Value;
use orion_sql_compiler::Column;
use orion_sql_compiler::mysql::{Command, Operand, Script};
use orion_sql_executor::{Error, state};
use std::sync::Arc;

fn unknown(name: &str) -> Error {
    Error::new(
        state::INVALID_SQL_STATEMENT_NAME,
        format!("Unknown prepared statement handler ({name})"),
    )
}

impl Executor<'_> {
    /// Returns a statement with its columns.
    pub async fn prepare(&mut self, text: &[u8]) -> Result<(Prepared, Vec<Column>), Error> {
        let ((statement, command, rest), _charge) =
            self.limits().run(text.len(), || parse(Script::new(text)))?;
        let prepared = Prepared::new(statement, command?, &self.memory)?;
        if !rest.is_done() {
            return Err(several_statements());
        }
        let columns = self.describe(&prepared).await?;
        Ok((prepared, columns))
    }

    /// Runs PREPARE, EXECUTE or DEALLOCATE.
    pub(super) async fn run_named(&mut self, command: &Command) -> Result<Reply, Error> {
        match command {
            Command::Prepare(name, text) => self.prepare_named(name, text).await?,
            Command::Deallocate(name) => drop(self.named.remove(name).ok_or_else(|| unknown(name))?),
            Command::Execute(name, using) => {
                let prepared = self
                    .named
                    .get(name)
                    .map(|(prepared, _)| Arc::clone(prepared))
                    .ok_or_else(|| unknown(name))?;
                if using.len() != usize::from(prepared.parameters) {
                    return Err(Error::new(
                        state::INVALID_PARAMETER_VALUE,
                        "Incorrect arguments to EXECUTE",
                    ));
                }
                let parameters = using
                    .iter()
                    .map(|name| self.variable(name))
                    .collect::<Result<_, _>>()?;
                return self
                    .run_plain(&prepared.statement, &prepared.command, parameters)
                    .await;
            }
            _ => {}
        }
        Ok(Reply::Done(Done::default()))
    }

    async fn prepare_named(&mut self, name: &str, text: &Operand) -> Result<(), Error> {
        self.named.remove(name);
        let Some(Typed {
            value: Value::Text(text),
            ..
        }) = self.evaluate(text).await?
        else {
            return Err(Error::syntax("PREPARE needs the text of a statement"));
        };
        let (prepared, _) = self.prepare(text.as_bytes()).await?;
        let charge = self.memory.charge(name.len())?;
        self.named.insert(name.to_owned(), (Arc::new(prepared), charge));
        Ok(())
    }

    /// Without a row, the variables keep their values.
    pub(super) async fn select_into(
        &mut self,
        query: &str,
        names: &[String],
        parameters: Vec<Typed>,
    ) -> Result<Reply, Error> {
        let mut done = Done::default();
        let Reply::Rows(mut rows) = self
            .sql(&Script::new(query.as_bytes()).take()?, parameters)
            .await?
        else {
            return Ok(Reply::Done(done));
        };
        while rows.rows.len() < 2
            && let Some(more) = rows.more.as_mut().filter(|more| !more.is_done())
        {
            rows.rows.extend(more.fetch().await?.0);
        }
        let (columns, hidden) = rows.columns();
        if columns.len() != names.len() {
            return Err(Error::new(
                own::COLUMN_COUNT,
                "The used SELECT statements have a different number of columns",
            ));
        }
        if rows.rows.len() > 1 {
            return Err(Error::new(
                state::TOO_MANY_ROWS,
                "Result consisted of more than one row",
            ));
        }
        let values = rows.rows.iter().flatten().skip(hidden).zip(columns);
        let values = values.map(|(value, column)| {
            Some(Typed {
                value: value.clone(),
                ty: column.ty,
            })
        });
        self.variables
            .set_all(names.iter().zip(values).collect(), &self.memory)?;
        done.rows = rows.rows.len() as u64;
        Ok(Reply::Done(done))
    }
}
