//! A [`Procedure`] is a named list of statements, which runs as one transaction with the rights of its caller.
//!
//! A call-only token has all rights on data, but only within the procedures that are exposed. A procedure
//! tells its callers apart by their claims, which are ordinary parameters. So a shared connection keeps
//! nothing of an identity.

use super::{Kind, Row, SCHEMA};
use crate::request::{Reply, Request};
use crate::rows::{encode, text};
use crate::statements::{self, Named, Outcome, Statement};
use crate::{Metrics, invalid};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use orion_api::Code;
use orion_api::hrana::Argument;
use orion_api::procedures::ExposedProcedure;
use orion_core::entry::EXPOSED_PROCEDURE_FORMAT;
use orion_engine::database::{Access, IdempotencyKey};
use orion_session::auth::{Calls, Identity};
use orion_session::{Abort, Authorized, Error, Job, Transaction};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Procedure {
    pub statements: Vec<Statement>,
    /// Whether a call-only token may call it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    exposed: bool,
    /// The path of the claim that each of these parameters gets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    claims: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    description: Option<String>,
}

/// The client that calls a procedure. The default is the server itself, which has no claims.
#[derive(Clone, Default)]
pub(crate) struct Client {
    identity: Identity,
    /// Set if its token may only call procedures.
    calls: Option<Arc<Calls>>,
}

/// A parameter's name without its prefix.
fn bare(name: &str) -> &str {
    name.strip_prefix([':', '@', '$']).unwrap_or(name)
}

impl Procedure {
    pub fn checked(self) -> Result<Procedure, Error> {
        let is_name =
            |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        if let Some(name) = self.claims.keys().find(|name| !is_name(name)) {
            return Err(invalid(format!(
                "claims has the key {name:?}; write a parameter's name without its prefix, as in {{\"user\": \"sub\"}}"
            )));
        }
        let is_claim = |name: &&String| self.claims.contains_key(bare(name));
        if let Some(name) = self
            .statements
            .iter()
            .flat_map(Statement::own_names)
            .find(is_claim)
        {
            return Err(invalid(format!(
                "a statement has an argument for {name}, which is bound to a claim"
            )));
        }
        statements::check(&self.statements).map(|()| self)
    }

    /// The values of the parameters that are bound to claims.
    fn claims_of(&self, identity: &Identity) -> Result<Named, Abort> {
        let bind = |(name, path): (&String, &String)| match identity.value(path) {
            Some(value) => Ok((name.clone(), Argument(value))),
            None => Err(Abort::new(
                Code::AuthForbidden,
                format!("the procedure needs a token with the claim {path:?}"),
            )),
        };
        self.claims.iter().map(bind).collect()
    }

    /// INVARIANT: a caller cannot set a parameter that is bound to a claim. Tested by
    /// `a_caller_cannot_choose_its_claims`.
    pub fn run(
        &self,
        transaction: &mut Transaction<'_>,
        client: &Client,
        args: &Named,
    ) -> Result<Vec<Outcome>, Abort> {
        if let Some(name) = args
            .keys()
            .find(|name| self.claims.keys().any(|claim| is_for(name, claim)))
        {
            let message = format!("args has a value for {name}, which the procedure takes from the token");
            return Err(Abort::new(Code::InvalidRequest, message));
        }
        transaction.hides_messages = client.calls.is_some();
        statements::run_with_claims(
            transaction,
            &self.statements,
            args,
            &self.claims_of(&client.identity)?,
        )
    }

    fn exposed_as(self, name: String, transaction: &mut Transaction<'_>) -> Result<ExposedProcedure, Abort> {
        let mut parameters = BTreeSet::new();
        let mut read_only = true;
        for statement in &self.statements {
            let description = transaction.describe_for_client(statement.sql())?;
            read_only &= description.is_readonly;
            let names = description
                .params
                .into_iter()
                .filter_map(|parameter| parameter.name);
            parameters.extend(
                names
                    .filter(|_| statement.takes_args())
                    .map(|name| name[1..].to_owned()),
            );
        }
        parameters.retain(|name| !self.claims.contains_key(name));
        Ok(ExposedProcedure {
            name,
            description: self.description,
            parameters: parameters.into_iter().collect(),
            read_only,
        })
    }
}

/// Whether SQLite would bind the argument `name` to the parameter of a claim.
fn is_for(name: &str, claim: &str) -> bool {
    name == claim
        || (name.get(1..) == Some(claim)
            && !name.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_'))
}

impl Client {
    pub fn of(request: &mut Authorized) -> Client {
        Client {
            identity: request.identity(),
            calls: request.take_calls(),
        }
    }

    /// Reads a procedure that this client may call. A call-only token does not learn which others exist.
    pub fn find(&self, transaction: &mut Transaction<'_>, name: &str) -> Result<Procedure, Abort> {
        let Some(calls) = &self.calls else {
            return Row::get(transaction, Kind::Procedure, name)?.parsed();
        };
        let found = Row::find(transaction, Kind::Procedure, name)?.filter(|_| calls.allows(name));
        let procedure = found.map(|row| row.parsed::<Procedure>()).transpose()?;
        let refusal = || {
            Abort::new(
                Code::AuthForbidden,
                format!("the token does not allow a procedure {name:?}"),
            )
        };
        procedure
            .filter(|procedure| procedure.exposed)
            .ok_or_else(refusal)
    }

    /// What the idempotency keys of this client's calls start with, so that no user gets another's reply. It
    /// is empty for a procedure without claims and a token that is not call-only.
    fn key_scope(&self, procedure: &Procedure) -> Result<String, Abort> {
        let claims = procedure.claims_of(&self.identity)?;
        if claims.is_empty() && self.calls.is_none() {
            return Ok(String::new());
        }
        let user = ["iss", "sub"].map(|path| self.identity.value(path).map(Argument));
        let start = if self.calls.is_some() {
            IdempotencyKey::OF_CALL
        } else {
            "\u{1}"
        };
        Ok([start, &STANDARD.encode(Sha256::digest(encode(&(user, claims))))].concat())
    }

    fn count<T, E>(&self, metrics: &Metrics, result: &Result<T, E>, is_final: impl Fn(&E) -> bool) {
        match result {
            _ if self.calls.is_none() => {}
            Ok(_) => metrics.exposed_calls.count("succeeded"),
            Err(error) if is_final(error) => metrics.exposed_calls.count("failed"),
            Err(_) => {}
        }
    }
}

pub(super) fn check(row: &Row, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
    let procedure: Procedure = row.parsed()?;
    let is_new = procedure.exposed || !procedure.claims.is_empty() || procedure.description.is_some();
    if is_new && transaction.format_level < EXPOSED_PROCEDURE_FORMAT {
        let message = format!(
            "exposed, claims and description need format level {EXPOSED_PROCEDURE_FORMAT}; upgrade all members of the group and finalize the upgrade"
        );
        return Err(Abort::new(Code::FormatPending, message));
    }
    statements::check_prepares(transaction, &procedure.statements)?;
    let mut parameters = Vec::new();
    for statement in procedure
        .statements
        .iter()
        .filter(|_| !procedure.claims.is_empty())
    {
        let described = transaction.describe_for_client(statement.sql())?.params;
        parameters.extend(described.into_iter().filter_map(|parameter| parameter.name));
    }
    // After such a typing error, the caller would choose the value that the author meant to take from the
    // token.
    for claim in procedure.claims.keys() {
        let mut spellings = parameters
            .iter()
            .filter(|name| name[1..].eq_ignore_ascii_case(claim))
            .peekable();
        let message = match spellings
            .peek()
            .is_some()
            .then(|| spellings.find(|name| name[1..] != *claim))
        {
            None => format!("no statement has the parameter :{claim}, which claims names"),
            Some(Some(other)) => {
                format!("the parameter {other} differs only in case from the claim's :{claim}")
            }
            Some(None) => continue,
        };
        return Err(Abort::new(Code::InvalidRequest, message));
    }
    Ok(())
}

/// Fails if the procedure is missing, needs a token, or has a parameter that `args` lacks.
pub(super) fn check_arguments(
    transaction: &mut Transaction<'_>,
    name: &str,
    args: &Named,
) -> Result<(), Abort> {
    let procedure = Client::default().find(transaction, name)?;
    if !procedure.claims.is_empty() {
        let message = "the procedure takes claims from its caller's token, and a schedule has no token";
        return Err(Abort::new(Code::InvalidRequest, message));
    }
    for statement in procedure
        .statements
        .iter()
        .filter(|statement| statement.takes_args())
    {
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

/// Runs a procedure for the server itself.
pub(super) fn run(
    transaction: &mut Transaction<'_>,
    name: &str,
    args: &Named,
) -> Result<Vec<Outcome>, Abort> {
    let server = Client::default();
    server.find(transaction, name)?.run(transaction, &server, args)
}

pub(super) async fn call(mut request: Request) -> Reply {
    let client = Client::of(&mut request.authorized);
    let reply = call_as(&client, &mut request).await;
    // The node that gets a forwarded call counts it.
    client.count(&request.server.metrics, &reply, |error| error.elsewhere.is_none());
    reply
}

async fn call_as(client: &Client, request: &mut Request) -> Reply {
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
    let Call { args } = request.parse()?;
    let scope = scope_key(client, request).await?;
    // A job that starts as a read becomes a write when one of its statements writes.
    let access = if scope.is_some() {
        Access::Write
    } else {
        Access::Read
    };
    let client = client.clone();
    let name = request.name.clone();
    let job = Job::new(format!("procedure {name}"), access, SCHEMA, move |transaction| {
        let procedure = client.find(transaction, &name)?;
        if scope.is_some() && scope != Some(client.key_scope(&procedure)?) {
            let message = "the procedure was defined anew during the call; nothing was done; send it again";
            return Err(Abort::new(Code::Unavailable, message));
        }
        procedure
            .run(transaction, &client, &args)
            .map(|results| Called { results })
    });
    request.reply(job.keeping_to_rights()).await
}

/// Puts the client's scope before the request's idempotency key, and returns the scope if there is a key. A
/// stored reply is sent without running the procedure, so this also checks that the client may call it.
async fn scope_key(client: &Client, request: &mut Request) -> Result<Option<String>, Error> {
    let Some(key) = &mut request.key else {
        return Ok(None);
    };
    let client = client.clone();
    let name = request.name.clone();
    let job = super::job("actions: scope a key", Access::Read, move |transaction| {
        // A reply outlasts its procedure.
        if client.calls.is_none() && Row::find(transaction, Kind::Procedure, &name)?.is_none() {
            return Ok(String::new());
        }
        client.key_scope(&client.find(transaction, &name)?)
    });
    let scope = crate::run(request.authorized.database(), job).await?.output;
    key.key.insert_str(0, &scope);
    Ok(Some(scope))
}

/// Lists the exposed procedures that the token may call. One that the schema no longer allows is left out.
pub(super) async fn list_exposed(mut request: Request) -> Reply {
    let calls = request.authorized.take_calls();
    let job = super::job("actions: list exposed", Access::Read, move |transaction| {
        let condition = "kind = ? AND definition ->> 'exposed' ORDER BY name";
        let mut listed = Vec::new();
        for row in Row::all(transaction, condition, [text(Kind::Procedure.as_str())])? {
            if calls.as_ref().is_none_or(|calls| calls.allows(&row.name)) {
                match row.parsed::<Procedure>()?.exposed_as(row.name, transaction) {
                    Err(error) if matches!(error.code().as_str(), "SQL_PARSE_ERROR" | "SQLITE_AUTH") => {}
                    procedure => listed.push(procedure?),
                }
            }
        }
        Ok(listed)
    });
    request.reply(job.keeping_to_rights()).await
}
