//! Calls of the routes for the webhooks, schedules, procedures and sagas of this client's database.

use super::{Client, Error};
use crate::actions::{Action, ActionKind, Saga};
use http::{HeaderMap, Method};
use serde_json::Value;

impl Client {
    /// Lists the definitions of one kind.
    pub async fn list_actions(&self, kind: ActionKind) -> Result<Vec<Action>, Error> {
        let url = format!("{}{}/{}", self.root, self.database, kind.as_str());
        self.json(Method::GET, url, HeaderMap::new(), None::<&()>).await
    }

    /// Lists the sagas that are unfinished or abandoned.
    pub async fn list_sagas(&self) -> Result<Vec<Saga>, Error> {
        let url = format!("{}{}/sagas", self.root, self.database);
        self.json(Method::GET, url, HeaderMap::new(), None::<&()>).await
    }

    /// Sends a request about one definition. `rest` is empty, or the end of a route such as `/pause`.
    pub async fn action(
        &self,
        method: Method,
        kind: ActionKind,
        name: &str,
        rest: &str,
        body: Option<&Value>,
    ) -> Result<Value, Error> {
        // Form encoding writes a space as `+`, which is a literal plus in a path.
        let name =
            String::from_iter(url::form_urlencoded::byte_serialize(name.as_bytes())).replace('+', "%20");
        let url = format!("{}{}/{}/{name}{rest}", self.root, self.database, kind.as_str());
        self.json(method, url, HeaderMap::new(), body).await
    }
}
