//! The arguments of the handlers. Each is validated before a handler runs.

use crate::error::Error;
use crate::session::Scope;
use crate::user::User;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use bytes::Bytes;
use http::request::Parts;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::{self, PipelineRequest};
use orion_api::{DatabaseName, Kind};
use serde::de::DeserializeOwned;

impl<S: Sync> FromRequestParts<S> for User {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<User, Error> {
        parts
            .extensions
            .get()
            .cloned()
            .ok_or_else(|| Error::internal("the route has no authentication"))
    }
}

/// A user whose token the admin API has just accepted for reading.
///
/// INVARIANT: the samples of the charts do not come from the API, and are shown only to an `Admin`.
/// Tested by `the_scope_of_a_session_authorizes_nothing`.
pub(crate) struct Admin(pub User);

impl Admin {
    pub(crate) async fn verify(user: User) -> Result<Admin, Error> {
        if user.scope != Scope::Admin {
            return Err(Error::Forbidden("this page, which needs an admin token"));
        }
        user.client.list_nodes().await?;
        Ok(Admin(user))
    }
}

impl<S: Sync> FromRequestParts<S> for Admin {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Admin, Error> {
        Admin::verify(User::from_request_parts(parts, state).await?).await
    }
}

/// An admin or a provisioner. This only selects the pages to offer: the API authorizes each of their
/// requests.
pub(crate) struct Manager(pub User);

impl<S: Sync> FromRequestParts<S> for Manager {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Manager, Error> {
        let user = User::from_request_parts(parts, state).await?;
        match user.scope.manages() {
            true => Ok(Manager(user)),
            false => Err(Error::Forbidden(
                "this page, which needs an admin's or a provisioner's token",
            )),
        }
    }
}

/// The database in the path. The server has just accepted the user's token for it.
pub(crate) struct Database {
    pub name: DatabaseName,
    /// Sends SQL to this database with the user's token.
    pub client: Client,
}

impl<S: Send + Sync> FromRequestParts<S> for Database {
    type Rejection = Error;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Database, Error> {
        let user = User::from_request_parts(parts, state).await?;
        let path = Path::<String>::from_request_parts(parts, state).await;
        let name: DatabaseName = path.map_err(Error::invalid)?.parse().map_err(Error::invalid)?;
        let client = user.client.with_database(name.as_str());
        match &user.scope {
            // The admin API also describes a database that cannot run SQL at the moment.
            scope if scope.manages() => drop(client.get_database(&name).await?),
            // A database's own key is unknown to other databases. That must not end the session.
            Scope::Databases(names) if !names.contains(&name) => {
                check_access(&client).await.map_err(|error| match error.kind() {
                    Kind::Unauthenticated | Kind::Forbidden => Error::Forbidden("access to this database"),
                    _ => error,
                })?;
            }
            _ => check_access(&client).await?,
        }
        Ok(Database { name, client })
    }
}

/// Checks that the client's database accepts its token, without running a statement.
pub(crate) async fn check_access(client: &Client) -> Result<(), Error> {
    let nothing = PipelineRequest {
        baton: None,
        requests: vec![hrana::Request::Close],
    };
    client.pipeline(&nothing, &SqlOptions::default()).await?;
    Ok(())
}

/// The fields of a form: the query of a GET, or the body of a POST.
///
/// LIMIT: a body may have 2 MiB, which is axum's default.
pub(crate) struct Form<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Form<T> {
    type Rejection = Error;

    async fn from_request(request: Request, state: &S) -> Result<Form<T>, Error> {
        let unreadable =
            |cause: String| Error::Invalid(format!("The form cannot be read, so nothing was done: {cause}"));
        let fields = if request.method().is_safe() {
            serde_urlencoded::from_str(request.uri().query().unwrap_or_default())
        } else {
            let body = Bytes::from_request(request, state)
                .await
                .map_err(|error| match error.status() {
                    http::StatusCode::PAYLOAD_TOO_LARGE => unreadable("it is larger than 2 MiB".into()),
                    _ => unreadable(error.body_text()),
                })?;
            serde_urlencoded::from_bytes(&body)
        };
        fields.map(Form).map_err(|error| unreadable(error.to_string()))
    }
}
