//! A [`Procedure`] is a named list of statements, which runs as one transaction with the rights of its caller.

use super::{Kind, Row, SCHEMA};
use crate::request::{Reply, Request};
use crate::statements::{self, Named, Outcome, Statement};
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::{Abort, Error, Job, Transaction};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Procedure {
    statements: Vec<Statement>,
}

impl Procedure {
    pub fn checked(self) -> Result<Procedure, Error> {
        statements::check(&self.statements).map(|()| self)
    }
}

pub(super) fn check(row: &Row, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
    statements::check_prepares(transaction, &row.parsed::<Procedure>()?.statements)
}

/// Fails if the procedure is missing, or has a parameter that `args` lacks.
pub(super) fn check_arguments(
    transaction: &mut Transaction<'_>,
    name: &str,
    args: &Named,
) -> Result<(), Abort> {
    let procedure: Procedure = Row::get(transaction, Kind::Procedure, name)?.parsed()?;
    let takes_args = |it: &&Statement| !matches!(it, Statement::Full { args: Some(_), .. });
    for statement in procedure.statements.iter().filter(takes_args) {
        for parameter in transaction.describe_for_client(statement.sql())?.params {
            let parameter = parameter.name.as_deref().unwrap_or("?");
            if !args.contains_key(parameter) && !args.contains_key(&parameter[1..]) {
                let message = format!("args has no value for the procedure's parameter {parameter}");
                return Err(Abort::new(Code::InvalidRequest, message));
            }
        }
    }
    Ok(())
}

pub(super) fn run(
    transaction: &mut Transaction<'_>,
    name: &str,
    args: &Named,
) -> Result<Vec<Outcome>, Abort> {
    let procedure: Procedure = Row::get(transaction, Kind::Procedure, name)?.parsed()?;
    statements::run_all(transaction, &procedure.statements, args)
}

pub(super) async fn call(mut request: Request) -> Reply {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Call {
        #[serde(default)]
        args: Named,
    }
    #[derive(Serialize)]
    struct Called {
        results: Vec<Outcome>,
    }
    let (Call { args }, name) = (request.parse()?, request.name.clone());
    // A job that starts as a read becomes a write when one of its statements writes.
    let access = if request.has_key() {
        Access::Write
    } else {
        Access::Read
    };
    let job = Job::new(format!("procedure {name}"), access, SCHEMA, move |transaction| {
        run(transaction, &name, &args).map(|results| Called { results })
    });
    request.reply(job.keeping_to_rights()).await
}
