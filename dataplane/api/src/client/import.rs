//! Calls of the admin API that import an SQLite file. Each may be repeated.

use super::{Client, Error, parsed};
use crate::admin::{Import, StartImport};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, header};

impl Client {
    /// Starts an import. If the call is repeated, the import that gets no parts expires.
    pub async fn start_import(&self, start: &StartImport) -> Result<Import, Error> {
        self.json(
            Method::POST,
            self.admin_url("/imports"),
            HeaderMap::new(),
            Some(start),
        )
        .await
    }

    /// Uploads the part of the file that begins at `offset`. The import goes on by itself once it has all.
    pub async fn put_import_part(&self, import: &Import, offset: u64, part: Bytes) -> Result<Import, Error> {
        let url = self.admin_url(&format!(
            "/groups/{}/imports/{}/parts?offset={offset}",
            import.group, import.id
        ));
        let binary = (
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        );
        parsed(
            &self
                .send(Method::PUT, url, HeaderMap::from_iter([binary]), part)
                .await?,
        )
    }

    /// The import as it is now. The server waits up to a quarter of a second for its end.
    pub async fn get_import(&self, import: &Import) -> Result<Import, Error> {
        self.import_by_id(&import.group, import.id).await
    }

    /// Asks the import to stop. It may still complete.
    pub async fn cancel_import(&self, import: &Import) -> Result<Import, Error> {
        self.cancel_import_by_id(&import.group, import.id).await
    }
}
