//! The SQL of procedures, transactions, sagas and live queries, as clients write it in JSON.

use orion_api::Code;
use orion_api::hrana::Argument;
use orion_session::{Abort, Args, Error, Transaction};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// LIMIT: the statements of one list.
const STATEMENTS_MAX: usize = 1000;

/// LIMIT: the results that are passed between nodes or kept for a subscriber.
const RESULT_BYTES_MAX: u64 = 1 << 20;

/// Other statements could end the transaction, or leave state in a shared connection.
const VERBS: [&str; 7] = [
    "SELECT", "VALUES", "WITH", "INSERT", "REPLACE", "UPDATE", "DELETE",
];

pub(crate) type Named = BTreeMap<String, Argument>;

#[derive(Clone, Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "args must be a list of values, or an object of values by name"
)]
pub(crate) enum Arguments {
    Positional(Vec<Argument>),
    Named(Named),
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(
    untagged,
    deny_unknown_fields,
    expecting = "a statement must be a text, or an object with sql, and perhaps args (plain values) and must_change"
)]
pub(crate) enum Statement {
    Text(String),
    Full {
        sql: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        args: Option<Arguments>,
        /// The number of rows that it must change.
        #[serde(skip_serializing_if = "Option::is_none")]
        must_change: Option<u64>,
    },
}

/// The result of a statement.
#[derive(Serialize)]
pub(crate) struct Outcome {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Argument>>,
    changes: u64,
}

impl Statement {
    pub fn sql(&self) -> &str {
        let (Statement::Text(sql) | Statement::Full { sql, .. }) = self;
        sql
    }

    fn check(&self) -> Result<(), Error> {
        let verb = orion_lexer::tokens(self.sql())
            .next()
            .map_or("", |(at, _)| &self.sql()[at]);
        match VERBS.iter().any(|it| it.eq_ignore_ascii_case(verb)) {
            true => Ok(()),
            false => Err(crate::invalid(format!(
                "only SELECT, INSERT, UPDATE and DELETE can run here, and not {verb:.40}"
            ))),
        }
    }

    /// Whether it takes the arguments of a procedure's call, because it has none of its own.
    pub fn takes_args(&self) -> bool {
        !matches!(self, Statement::Full { args: Some(_), .. })
    }

    /// The names of its own arguments.
    pub fn own_names(&self) -> impl Iterator<Item = &String> {
        let own = match self {
            Statement::Full {
                args: Some(Arguments::Named(own)),
                ..
            } => Some(own),
            _ => None,
        };
        own.into_iter().flat_map(Named::keys)
    }

    /// Runs it with the `claims`, and with its own arguments or else the `shared` ones.
    pub fn run(
        &self,
        transaction: &mut Transaction<'_>,
        shared: &Named,
        claims: &Named,
    ) -> Result<Outcome, Abort> {
        self.check().map_err(crate::rows::abort)?;
        let (own, must_change) = match self {
            Statement::Text(_) => (None, None),
            Statement::Full {
                args, must_change, ..
            } => (args.as_ref(), *must_change),
        };
        let named = |named: &Named| Args {
            named: named
                .iter()
                .chain(claims)
                .map(|(name, it)| (name.clone(), it.0.clone()))
                .collect(),
            ..Args::NONE
        };
        let args = match own {
            Some(Arguments::Positional(all)) => Args::positional(all.iter().map(|it| it.0.clone()).collect()),
            Some(Arguments::Named(own)) => named(own),
            None => named(shared),
        };
        let result = transaction.run_for_client(self.sql(), args)?;
        let changes = result.affected_row_count;
        if let Some(expected) = must_change.filter(|it| *it != changes) {
            let message = format!("it changed {changes} rows, and must_change is {expected}");
            return Err(Abort::new(Code::UnexpectedChanges, message));
        }
        Ok(Outcome {
            columns: result.cols.into_iter().map(|it| it.name.to_string()).collect(),
            rows: result
                .rows
                .into_iter()
                .map(|row| row.into_iter().map(Argument).collect())
                .collect(),
            changes,
        })
    }
}

/// Checks what needs no database.
pub(crate) fn check(statements: &[Statement]) -> Result<(), Error> {
    if !(1..=STATEMENTS_MAX).contains(&statements.len()) {
        return Err(crate::invalid(format!(
            "a list of statements must have 1 to {STATEMENTS_MAX} of them"
        )));
    }
    statements.iter().try_for_each(Statement::check)
}

/// Fails if SQLite cannot prepare one of the statements with the token's rights.
pub(crate) fn check_prepares(
    transaction: &mut Transaction<'_>,
    statements: &[Statement],
) -> Result<(), Abort> {
    (1..).zip(statements).try_for_each(|(number, statement)| {
        let described = transaction.describe_for_client(statement.sql());
        described
            .map(drop)
            .map_err(|error| error.within(format_args!("statement {number}")))
    })
}

/// Runs statements until one fails.
pub(crate) fn run_all(
    transaction: &mut Transaction<'_>,
    statements: &[Statement],
    shared: &Named,
) -> Result<Vec<Outcome>, Abort> {
    run_with_claims(transaction, statements, shared, &Named::new())
}

/// The same for statements that also get the values of claims.
pub(crate) fn run_with_claims(
    transaction: &mut Transaction<'_>,
    statements: &[Statement],
    shared: &Named,
    claims: &Named,
) -> Result<Vec<Outcome>, Abort> {
    let run = |(number, statement): (usize, &Statement)| {
        (statement.run(transaction, shared, claims))
            .map_err(|error| error.within(format_args!("statement {number}")))
    };
    (1..).zip(statements).map(run).collect()
}

/// Fails if the transaction's results are too large to be passed on.
pub(crate) fn check_result_size(transaction: &Transaction<'_>) -> Result<(), Abort> {
    match transaction.charged() > RESULT_BYTES_MAX {
        true => Err(Abort::new(
            Code::ResponseTooLarge,
            "the result is larger than 1 MiB; select fewer rows",
        )),
        false => Ok(()),
    }
}
