//! The signed-in user of a request.

use crate::claims::Claims;
use crate::error::Error;
use crate::layout::Page;
use crate::pages::login;
use crate::session::{Scope, Session};
use crate::{Console, Shared};
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::{HeaderValue, StatusCode};
use orion_api::client::Client;
use orion_api::{DatabaseName, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A page leaves out the figures of a node that takes longer than this.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct User {
    /// Reaches this server with the user's token.
    pub client: Client,
    pub scope: Scope,
    /// Reaches a database in which the token may read the system views.
    pub views: Client,
    authorization: Option<HeaderValue>,
    host: Arc<dyn crate::Host>,
}

impl User {
    fn new(console: &Console, session: &Session) -> User {
        let authorization = session.token.as_deref().and_then(|token| bearer(token).ok());
        let client = console.client.with_authorization(authorization.clone());
        // Even an admin token runs SQL only in the databases that it lists, if it lists any.
        let claims = Claims::of(session.token.as_deref().unwrap_or_default());
        let views = match (claims.count, claims.names.first()) {
            (0, _) => client.with_database(DatabaseName::of_views().as_str()),
            (_, Some(name)) => client.with_database(name.as_str()),
            (_, None) => client.clone(),
        };
        User {
            client,
            views,
            scope: session.scope.clone(),
            authorization,
            host: Arc::clone(&console.host),
        }
    }

    pub(crate) fn is_in_fleet(&self) -> bool {
        self.host.is_in_fleet()
    }

    /// Whether the pages cover a whole fleet. Only the admin API does that.
    pub(crate) fn sees_fleet(&self) -> bool {
        self.scope == Scope::Admin && self.host.is_in_fleet()
    }

    /// Clients that reach the other nodes with the user's token.
    pub(crate) fn peers(&self) -> BTreeMap<NodeId, Client> {
        let mut peers = self.host.peers();
        for peer in peers.values_mut() {
            *peer = peer
                .with_authorization(self.authorization.clone())
                .within(PEER_TIMEOUT);
        }
        peers
    }
}

pub(crate) fn bearer(token: &str) -> Result<HeaderValue, Error> {
    HeaderValue::from_bytes(format!("Bearer {token}").as_bytes())
        .map_err(|_| Error::invalid("The token contains invalid characters."))
}

/// Gives the handler its [`User`], and puts that user's navigation around the [`Page`] that it returns.
/// Without a valid session, every address shows the sign-in form.
pub(crate) async fn authenticate(console: Shared, mut request: Request, next: Next) -> Response {
    let session = match console.host.needs_tokens() {
        true => Session::open(request.headers()),
        false => Some(Session {
            token: None,
            scope: Scope::Admin,
        }),
    };
    let Some(session) = session else {
        return login::form(login::Prompt::Resume).into_response();
    };
    request.extensions_mut().insert(User::new(&console, &session));
    let path = request.uri().path().to_owned();
    let mut response = next.run(request).await;
    match response.extensions_mut().remove::<Page>() {
        Some(page) if response.status() == StatusCode::UNAUTHORIZED => (
            StatusCode::FORBIDDEN,
            login::form(login::Prompt::Refused(page.content)),
        )
            .into_response(),
        Some(page) => (response.status(), page.render(&session, &path)).into_response(),
        None => response,
    }
}
