//! Creates a database as a branch of a template. A client waits for this, so it is no job, and does not queue
//! behind restores.

use super::Histories;
use super::restore::Purpose;
use crate::jobs::Running;
use crate::limits;
use orion_api::admin::{Controls, CreateDatabase, RestoreSource, StartRestore};
use orion_api::{Code, DatabaseId, Version};
use orion_core::entry;
use orion_engine::node::Hosted;
use orion_http::http::admin::Error;

/// LIMIT: the creates from templates that work at a time.
pub(super) const AT_ONCE: usize = 16;

/// What a new database takes from its template.
pub(crate) struct Template {
    pub id: DatabaseId,
    /// Its newest version, if it is on another server.
    pub version: Option<Version>,
    pub limits: entry::Limits,
    pub controls: Controls,
}

impl Histories {
    pub(crate) async fn branch_template(
        &self,
        hosted: &Hosted,
        id: DatabaseId,
        spec: &CreateDatabase,
        template: Template,
    ) -> Result<(), Error> {
        let controls = spec.controls(template.controls);
        let request = StartRestore {
            database: CreateDatabase {
                limits: limits::own(&limits::over(&spec.limits, &template.limits)),
                labels: controls.labels,
                quotas: controls.quotas,
                ..spec.clone()
            },
            source: RestoreSource::Id(template.id),
            time_ms: None,
            version: template.version,
            copy: false,
            ttl_ms: None,
        };
        self.check_new(hosted, &request).await?;
        let turn = self.templates.acquire().await;
        let _turn = turn.map_err(|why| Error::new(Code::Unavailable, why.to_string()))?;
        let source = self.source(template.id).await;
        Box::pin(self.run_restore(&Running::new(), hosted, (id, &request), &source, Purpose::Tenant)).await
    }
}
