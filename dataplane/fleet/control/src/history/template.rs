//! Creates a database as a branch of a template. A client waits for this, so it is no job, and does not queue
//! behind restores.

use super::Histories;
use super::restore::Purpose;
use super::source::{Loaded, Located};
use crate::jobs::Running;
use crate::limits;
use orion_api::admin::{Controls, CreateDatabase, NeededDurability, RestoreSource, StartRestore};
use orion_api::{Code, DatabaseId, Version};
use orion_core::durable::run_blocking;
use orion_core::entry;
use orion_engine::database::Content;
use orion_engine::node::Hosted;
use orion_sqlite::sql::{LocalFile, may_have_table};
use orion_web::admin::Error;
use std::sync::Arc;

/// LIMIT: the creates from templates that work at a time.
pub(super) const AT_ONCE: usize = 16;

/// What a new database takes from its template.
pub(crate) struct Template {
    pub id: DatabaseId,
    /// Its newest version, if it is on another server.
    pub version: Option<Version>,
    pub limits: entry::Limits,
    pub controls: Controls,
    /// `None` if its server does not report it.
    pub durability: Option<NeededDurability>,
}

fn failed(why: &dyn std::fmt::Display) -> Error {
    Error::new(Code::Unavailable, format!("cannot read the template: {why}"))
}

impl Histories {
    /// The content of a new tenant. The events in a template's change feed can have rows that were deleted since, so
    /// such a template is copied without them.
    pub(super) async fn load_template(
        &self,
        running: &Running,
        located: &Located<'_>,
        tenant: DatabaseId,
    ) -> Result<Loaded, Error> {
        let mut loaded = self.share_or_copy(running, located, tenant).await?;
        if !self.may_have(&loaded.content, "_orion_changes").await? {
            return Ok(loaded);
        }
        if let Content::Shared(_) = loaded.content {
            loaded = self.copy(running, located).await?;
        }
        if let Content::File(file, extent) = &mut loaded.content {
            let file = Arc::clone(file);
            let clear = move || {
                LocalFile::Private(&file).clear_change_feed()?;
                LocalFile::Private(&file).check(|| false)
            };
            *extent = run_blocking(clear)
                .await
                .map_err(|why| failed(&why))?
                .map_err(|why| failed(&why))?;
        }
        Ok(loaded)
    }

    /// Whether a template's content may have this table of the server.
    pub(super) async fn may_have(&self, content: &Content, table: &'static str) -> Result<bool, Error> {
        let content = content.clone();
        let pages = Arc::clone(&self.node.home.group.pages);
        let look = move || may_have_table(table, content.extent().page_count, |no| content.page(&pages, no));
        let looked = run_blocking(look).await.map_err(|why| failed(&why))?;
        looked.map_err(|why| failed(&why))
    }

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
            schema_only: false,
            durability: None,
        };
        self.check_new(hosted, &request).await?;
        let turn = self.templates.acquire().await;
        let _turn = turn.map_err(|why| Error::new(Code::Unavailable, why.to_string()))?;
        let source = self.source(template.id).await;
        let purpose = Purpose::Tenant(template.durability);
        Box::pin(self.run_restore(&Running::new(), hosted, (id, &request), &source, purpose)).await
    }
}
