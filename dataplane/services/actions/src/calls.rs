//! A [`Call`] is one step that must run where its database is. It carries its client's token, and is authorized and
//! forwarded like any request.
//!
//! Nodes of different releases call each other, so the JSON of a call and of its answer is a format.

use crate::rows::{decode, encode};
use crate::{Server, locks, sagas, transactions, watch};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_api::{Code, DatabaseId};
use orion_session::{Authorized, Caller, Endpoints, Entrance, Error, Output, Session, TraceContext};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const ROUTE: &str = "/_orion/actions";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Call {
    Lock(locks::Step),
    Saga(sagas::Step),
    Transaction(transactions::Step),
    Watch(watch::Step),
}

impl Server {
    /// A session for a database of any group of this server or its fleet. With an `id`, no later database of the
    /// same name answers.
    pub(crate) fn session(&self, database: &str, id: Option<DatabaseId>, token: Option<&str>) -> Session {
        let caller = Caller {
            id,
            ..Caller::new(Some(database), token)
        };
        self.session_of(caller)
    }

    /// A session for a live query, which also admits a call-only token.
    pub(crate) fn live_session(&self, database: &str, token: Option<&str>) -> Session {
        self.session_of(Caller {
            entrance: Entrance::Procedures,
            ..Caller::new(Some(database), token)
        })
    }

    fn session_of(&self, caller: Caller) -> Session {
        (self.parts.gateway).open("HTTP", caller, None, ROUTE, TraceContext::default())
    }

    pub(crate) async fn ask<T: DeserializeOwned>(&self, session: &Session, call: Call) -> Result<T, Error> {
        let answer = session.ask(self, ROUTE, encode(&call).into()).await;
        let (answer, _reservation) = answer.map_err(|error| {
            Error::new(
                Code::from_name(&error.code).unwrap_or(Code::Unavailable),
                error.message,
            )
        })?;
        decode(&String::from_utf8_lossy(&answer))
    }
}

impl Endpoints for Server {
    fn routes(&self) -> &'static [&'static str] {
        &[ROUTE]
    }

    fn entrance(&self) -> Entrance {
        Entrance::Procedures
    }

    fn answer<'a>(
        &'a self,
        _: &'static str,
        request: &'a mut Authorized,
        body: Bytes,
    ) -> BoxFuture<'a, Result<Output, Error>> {
        Box::pin(async move {
            request.key().take();
            request.options().read_policy = orion_api::hrana::ReadPolicy::Strong;
            let call = decode(&String::from_utf8_lossy(&body))?;
            if !matches!(
                call,
                Call::Watch(watch::Step::Procedure { .. } | watch::Step::Wait(_))
            ) {
                request.refuse_calls()?;
            }
            let answer = match call {
                Call::Lock(step) => Box::pin(step.answer(self, request)).await,
                Call::Saga(step) => Box::pin(step.answer(request)).await,
                Call::Transaction(step) => Box::pin(step.answer(self, request)).await,
                Call::Watch(step) => Box::pin(step.answer(request)).await,
            };
            Ok(Output::Bytes(answer?.into()))
        })
    }
}
