//! The call of the admin API about a database's history.

use super::{Client, Error};
use crate::DatabaseName;
use crate::admin::History;
use std::time::Duration;

impl Client {
    /// The period to which a database can be restored. The answer may be up to `max_age` old.
    pub async fn history(&self, name: &DatabaseName, max_age: Duration) -> Result<History, Error> {
        let max_age_ms = max_age.as_millis();
        self.get(&format!("/databases/{name}/history?max_age_ms={max_age_ms}"))
            .await
    }
}
