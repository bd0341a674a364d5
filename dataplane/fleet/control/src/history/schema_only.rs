//! Makes the content of a branch that has its parent's schema, and none of its rows.
//!
//! INVARIANT: the content is built from statements in an empty database, so no page has remains of a row.
//! Tested by `a_schema_only_branch_has_the_definitions_and_no_trace_of_a_row`.

use super::Histories;
use super::source::{Loaded, Located};
use crate::jobs::{Running, cancelled};
use orion_api::{Code, DatabaseId};
use orion_core::backend::{Backend, ReadError, View};
use orion_core::encryption::PrivateFile;
use orion_core::page::{Extent, Image, PageNo};
use orion_core::{durable, error_chain};
use orion_engine::database::Content;
use orion_sqlite::sql::{self, Connection, Role};
use orion_sqlite::vfs::{Sandbox, SandboxOptions};
use orion_storage::overlay::Pages;
use orion_web::admin::Error;
use std::sync::Arc;

struct ContentView(Content, Arc<Pages>);

impl View for ContentView {
    fn extent(&self) -> Extent {
        self.0.extent()
    }

    fn page(&self, no: PageNo) -> Result<Image, ReadError> {
        self.0.page(&self.1, no)
    }
}

impl Histories {
    /// `format_level` is that of the group which gets the new database `user`.
    pub(super) async fn load_schema(
        &self,
        running: &Running,
        located: &Located<'_>,
        user: DatabaseId,
        format_level: u32,
    ) -> Result<Loaded, Error> {
        let whole = self.share_or_copy(running, located, user).await?;
        running.update(|job| job.shares_objects = false);
        let scratch = self.jobs.scratch(0).await?;
        let source = ContentView(whole.content.clone(), Arc::clone(&self.node.home.group.pages));
        let file = Arc::clone(&scratch.file);
        let copied = durable::run_blocking(move || copy(source, &file, format_level)).await;
        let extent = copied.map_err(|_| cancelled())?.map_err(|why| {
            Error::new(
                Code::InvalidRequest,
                format!("the schema cannot be copied: {}", error_chain::text(&*why)),
            )
        })?;
        Ok(Loaded {
            content: Content::File(Arc::clone(&scratch.file), extent),
            version: whole.version,
            _scratch: Some(scratch),
        })
    }
}

fn copy(
    source: ContentView,
    file: &PrivateFile,
    format_level: u32,
) -> Result<Extent, Box<dyn std::error::Error + Send + Sync>> {
    let sandbox = |base| {
        let options = SandboxOptions {
            format_level,
            bytes_max: u64::MAX,
            goes_on: Box::new(|| {}),
        };
        Sandbox::new(base, options)
    };
    let open = |backend: Arc<Sandbox>| Connection::open(backend, sql::Options::new(Role::Stream));
    let copy = sandbox(None);
    sql::copy_schema(
        &mut open(sandbox(Some(Arc::new(source))))?,
        &mut open(Arc::clone(&copy))?,
    )?;
    let view = copy.begin()?;
    for no in (1..=view.extent().page_count).filter_map(PageNo::new) {
        let image = view.page(no)?;
        file.write_all_at(&image, u64::from(no.get() - 1) * image.len() as u64)?;
    }
    Ok(view.extent())
}
