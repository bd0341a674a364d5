//! Calls of the admin API that restore, verify and rebuild databases.
//!
//! Each call that returns a [`Job`] starts that job or polls it, and waits up to 250 ms for its end. Repeat
//! the call until the job has ended.

use super::{Client, Error};
use crate::DatabaseName;
use crate::admin::{History, Job, OperationId, RestoreInPlace, StartRestore};
use http::{HeaderMap, Method};
use std::time::Duration;

impl Client {
    /// The period to which a database can be restored. The answer may be up to `max_age` old.
    pub async fn history(&self, name: &DatabaseName, max_age: Duration) -> Result<History, Error> {
        let max_age_ms = max_age.as_millis();
        self.get(&format!("/databases/{name}/history?max_age_ms={max_age_ms}"))
            .await
    }

    /// Creates a database from a state of another one. The new id satisfies
    /// [`DatabaseId::is_of_key`](crate::DatabaseId::is_of_key).
    pub async fn restore(&self, request: &StartRestore) -> Result<Job, Error> {
        self.call(Method::POST, "/restores", request).await
    }

    /// Gives a database or one of its tables an earlier state, or its parent's. A job of the same id is
    /// applied only once.
    pub async fn restore_in_place(
        &self,
        name: &DatabaseName,
        job: OperationId,
        request: &RestoreInPlace,
    ) -> Result<Job, Error> {
        self.call(Method::PUT, &format!("/databases/{name}/restores/{job}"), request)
            .await
    }

    /// Reads every page of a database from the object store, and runs SQLite's integrity check.
    pub async fn verify(&self, name: &DatabaseName, job: OperationId) -> Result<Job, Error> {
        let url = self.admin_url(&format!("/databases/{name}/verifications/{job}"));
        self.json(Method::PUT, url, HeaderMap::new(), None::<&()>).await
    }

    /// Replaces the objects of a database with new ones, made from a sound checkpoint and the log archive.
    pub async fn rebuild(&self, name: &DatabaseName, job: OperationId) -> Result<Job, Error> {
        let url = self.admin_url(&format!("/databases/{name}/rebuilds/{job}"));
        self.json(Method::PUT, url, HeaderMap::new(), None::<&()>).await
    }
}
