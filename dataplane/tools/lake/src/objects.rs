//! [`Objects`]: the requests to the directory or the bucket of a lake.

use crate::{Error, Result};
use futures::{StreamExt, TryStreamExt};
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode};
use std::sync::Arc;
use tokio::io::AsyncWriteExt;

pub(crate) struct Objects(pub(crate) Arc<dyn ObjectStore>);

fn key(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|error| Error::Store(error.into()))
}

impl Objects {
    pub(crate) async fn get(&self, path: &str) -> Result<Option<Vec<u8>>> {
        match self.0.get(&key(path)?).await {
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            found => Ok(Some(found?.bytes().await?.into())),
        }
    }

    /// The names of the objects in a directory.
    pub(crate) async fn list(&self, directory: &str) -> Result<Vec<String>> {
        let found: Vec<_> = self.0.list(Some(&key(directory)?)).try_collect().await?;
        Ok(found
            .iter()
            .filter_map(|it| it.location.filename())
            .map(str::to_owned)
            .collect())
    }

    /// Whether the store has no object at all.
    pub(crate) async fn is_empty(&self) -> Result<bool> {
        Ok(self.0.list(None).try_next().await?.is_none())
    }

    pub(crate) async fn put(&self, path: &str, content: Vec<u8>) -> Result<()> {
        self.0.put(&key(path)?, content.into()).await?;
        Ok(())
    }

    /// Returns false if the object exists with another content.
    pub(crate) async fn create(&self, path: &str, content: Vec<u8>) -> Result<bool> {
        match self
            .0
            .put_opts(&key(path)?, content.clone().into(), PutMode::Create.into())
            .await
        {
            // An earlier attempt of this request may have succeeded.
            Err(object_store::Error::AlreadyExists { .. }) => Ok(self.get(path).await? == Some(content)),
            created => created.map(|_| true).map_err(Error::from),
        }
    }

    /// Replaces an object with a file in one step.
    pub(crate) async fn upload(&self, path: &str, file: &std::path::Path) -> Result<()> {
        let mut writer = BufWriter::new(Arc::clone(&self.0), key(path)?).with_max_concurrency(2);
        let mut file = tokio::io::BufReader::with_capacity(1 << 20, tokio::fs::File::open(file).await?);
        if let Err(error) = tokio::io::copy_buf(&mut file, &mut writer).await {
            // The first error says more than that of the abort.
            drop(writer.abort().await);
            return Err(error.into());
        }
        Ok(writer.shutdown().await?)
    }

    /// Ignores the objects that do not exist.
    pub(crate) async fn delete(&self, paths: Vec<String>) -> Result<()> {
        let keys = paths.iter().map(|path| key(path)).collect::<Result<Vec<_>>>()?;
        let mut deleted = self.0.delete_stream(futures::stream::iter(keys).map(Ok).boxed());
        while let Some(result) = deleted.next().await {
            if !matches!(result, Err(object_store::Error::NotFound { .. })) {
                result?;
            }
        }
        Ok(())
    }
}
