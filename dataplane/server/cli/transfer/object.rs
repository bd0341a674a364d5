//! An [`Object`] is the target of an export or the source of an import, named by an `s3://`, `gs://` or
//! `az://` URL. Its content moves from or to a local file in parts, so memory does not grow with its size.

use super::{byte_progress, unless_interrupted};
use anyhow::{Context, anyhow, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path as Key;
use object_store::{GetOptions, MultipartUpload, ObjectMeta, ObjectStoreExt};
use orion_core::signals::Signals;
use orion_storage::store::{self, Config, PutOutcome, Retry, Store};
use std::fmt;
use std::fs::File;
use std::io::Write;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;
use url::Url;

/// The size of a part. An object of up to this size is written with one request.
const PART_BYTES: u64 = 8 << 20;

/// LIMIT: S3 and Google accept this many parts, so the parts of an object above 78 GiB are larger.
const PARTS_MAX: u64 = 10_000;

const PARTS_AT_ONCE: usize = 2;

/// How long the abort of an upload may delay the command's exit.
const ABORT_TIMEOUT: Duration = Duration::from_secs(20);

/// One object in a bucket, or a prefix of objects.
#[derive(Clone)]
pub(super) struct Object {
    store: Store,
    /// The scheme and the bucket, as in `s3://backups`.
    bucket: String,
    key: Key,
}

impl Object {
    /// Returns the object that `place` names, or `None` if it is a local path. This sends no request.
    pub(super) fn at(place: &Path) -> anyhow::Result<Option<Object>> {
        let Some(object) = Object::prefix_at(place)? else {
            return Ok(None);
        };
        ensure!(
            object.key.filename().is_some() && !place.to_string_lossy().ends_with('/'),
            "{} does not name an object\nhelp: end the URL with a name, such as shop.db",
            place.display()
        );
        Ok(Some(object))
    }

    /// Like [`Object::at`], but `place` may be a whole bucket or end with a slash.
    pub(super) fn prefix_at(place: &Path) -> anyhow::Result<Option<Object>> {
        let Some((bucket, key)) = place.to_str().map(split_url).transpose()?.flatten() else {
            return Ok(None);
        };
        let config = config(&bucket, |name| {
            std::env::var(name).ok().filter(|it| !it.is_empty())
        })?;
        let store = Store::open(&config).with_context(|| format!("{bucket} cannot be opened"))?;
        Ok(Some(Object { store, bucket, key }))
    }

    /// The object with this name below a prefix.
    pub(super) fn child(&self, name: &str) -> Object {
        Object {
            key: self.key.parts().chain([name.into()]).collect(),
            ..self.clone()
        }
    }

    /// The objects below this prefix.
    #[cfg(feature = "lake")]
    pub(super) fn below(&self) -> Store {
        self.store.below(&self.key)
    }

    /// The last part of the object's key.
    pub(super) fn name(&self) -> &str {
        self.key.filename().unwrap_or_default()
    }

    pub(super) async fn exists(&self) -> anyhow::Result<bool> {
        Ok(self.head().await?.is_some())
    }

    async fn head(&self) -> anyhow::Result<Option<ObjectMeta>> {
        match self.store.objects().head(&self.key).await {
            Ok(meta) => Ok(Some(meta)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed(error)),
        }
    }

    /// Copies one version of the object to a new file.
    pub(super) async fn download(&self, path: &Path) -> anyhow::Result<()> {
        let meta = self.head().await?;
        let meta = meta.context("the object or its bucket does not exist")?;
        let unwritable = || format!("the temporary file {} cannot be written", path.display());
        let progress = byte_progress("fetching", Some(meta.size));
        let mut file = progress.wrap_write(File::create_new(path).with_context(unwritable)?);
        let (objects, meta) = (&self.store.objects(), &meta);
        let fetch = |range: Range<u64>| async move {
            let options = GetOptions {
                range: Some(range.into()),
                // Parts of two versions would make a damaged database.
                if_match: meta.e_tag.clone(),
                ..GetOptions::default()
            };
            objects.get_opts(&self.key, options).await?.bytes().await
        };
        let parts = stream::iter(ranges(meta.size, PART_BYTES));
        let mut parts = parts.map(fetch).buffered(PARTS_AT_ONCE);
        while let Some(part) = parts.next().await {
            let part = part.map_err(|error| match error {
                object_store::Error::Precondition { .. } => anyhow!("the object was replaced meanwhile"),
                error => failed(error),
            })?;
            file.write_all(&part).with_context(unwritable)?;
        }
        Ok(())
    }

    /// Creates the object with the content of `file`. A failure or a signal leaves no partial object.
    ///
    /// LIMIT: `object_store` cannot complete a multipart upload on a condition. An object that another client
    /// creates between the last check and the completion is replaced.
    pub(super) async fn create(&self, file: &File, signals: &mut Signals) -> anyhow::Result<()> {
        let size = file.metadata()?.len();
        if size <= PART_BYTES {
            let put = async {
                let content = read(file, 0..size)?;
                match self.store.put_if_absent(&self.key, content.into()).await? {
                    PutOutcome::Created | PutOutcome::Ours => Ok(()),
                    PutOutcome::Exists(_) => Err(created_meanwhile()),
                }
            };
            return unless_interrupted(signals, put).await;
        }
        // A signal waits for this request, because only its reply allows an abort.
        let begun = self.store.objects().put_multipart(&self.key).await;
        let mut upload = begun.map_err(failed)?;
        let sent = unless_interrupted(signals, self.send_parts(upload.as_mut(), file, size)).await;
        if sent.is_err()
            && !matches!(
                tokio::time::timeout(ABORT_TIMEOUT, upload.abort()).await,
                Ok(Ok(()))
            )
        {
            let warning = "could not be aborted, so its parts stay until a lifecycle rule deletes them";
            // The upload's own error matters more than a closed standard error.
            let _ = writeln!(std::io::stderr(), "orion: the upload to {self} {warning}");
        }
        sent
    }

    async fn send_parts(
        &self,
        upload: &mut dyn MultipartUpload,
        file: &File,
        size: u64,
    ) -> anyhow::Result<()> {
        let progress = &byte_progress("uploading", Some(size));
        let send = |range: Range<u64>| {
            let length = range.end - range.start;
            let sending = read(file, range).map(|part| upload.put_part(part.into()));
            async move {
                sending?.await.map_err(failed)?;
                progress.inc(length);
                anyhow::Ok(())
            }
        };
        let parts = stream::iter(ranges(size, PART_BYTES.max(size.div_ceil(PARTS_MAX))));
        parts
            .map(send)
            .buffered(PARTS_AT_ONCE)
            .try_collect::<()>()
            .await?;
        if self.exists().await? {
            return Err(created_meanwhile());
        }
        upload.complete().await.map_err(failed)?;
        Ok(())
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.key)
    }
}

fn failed(error: object_store::Error) -> anyhow::Error {
    let kind = store::Kind::of(&error);
    anyhow::Error::new(error).context(kind.describe())
}

fn created_meanwhile() -> anyhow::Error {
    anyhow!("another client has created the object meanwhile")
}

fn ranges(size: u64, part_bytes: u64) -> impl Iterator<Item = Range<u64>> {
    (0..size.div_ceil(part_bytes)).map(move |part| part * part_bytes..size.min((part + 1) * part_bytes))
}

fn read(file: &File, range: Range<u64>) -> anyhow::Result<Vec<u8>> {
    let mut part = vec![0; usize::try_from(range.end - range.start)?];
    let filled = file.read_exact_at(&mut part, range.start);
    filled.context("the temporary file cannot be read")?;
    Ok(part)
}

/// Splits a URL into its bucket and its key, or returns `None` for a local path. The key is taken literally,
/// as the providers' own tools take it, so `#`, `?` and `%` are ordinary characters.
fn split_url(text: &str) -> anyhow::Result<Option<(String, Key)>> {
    let is_scheme = |it: &str| !it.is_empty() && it.chars().all(|c| c.is_ascii_alphanumeric());
    let Some((scheme, rest)) = text.split_once("://").filter(|(scheme, _)| is_scheme(scheme)) else {
        return Ok(None);
    };
    let scheme = scheme.to_ascii_lowercase();
    if !matches!(scheme.as_str(), "s3" | "gs" | "az") {
        bail!("{scheme}:// URLs are not supported\nhelp: use a local path, or an s3://, gs:// or az:// URL");
    }
    let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
    // The message omits the URL, which may contain a secret.
    ensure!(
        !bucket.is_empty()
            && bucket
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c)),
        "the URL has no valid bucket name\nhelp: write {scheme}://bucket/name, and put the credentials and \
         the endpoint into the environment"
    );
    let key = Key::parse(key).with_context(|| format!("{text} is not a valid object name"))?;
    Ok(Some((format!("{scheme}://{bucket}"), key)))
}

/// The settings for a bucket. The store itself reads the credentials, the region and the endpoint.
fn config(bucket: &str, variable: impl Fn(&str) -> Option<String>) -> anyhow::Result<Config> {
    let mut config = Config::new(Url::parse(bucket)?);
    // A part may have to cross a slow link, and no client waits for it.
    config.retry = Retry {
        pause: Duration::from_millis(500),
        attempt: Duration::from_secs(120),
        total: Duration::from_secs(300),
        ..Retry::default()
    };
    if config.url.scheme() != "s3" {
        return Ok(config);
    }
    let is_on = |name: &str| {
        let value = variable(name).unwrap_or_default().to_ascii_lowercase();
        matches!(value.as_str(), "1" | "true" | "on" | "yes" | "y")
    };
    let names = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
    if let Some(endpoint) = names.into_iter().find_map(&variable) {
        ensure!(
            !endpoint.starts_with("http://") || is_on("AWS_ALLOW_HTTP"),
            "the S3 endpoint does not use TLS\nhelp: set AWS_ALLOW_HTTP=true to accept that"
        );
        // Most S3-compatible servers have no host name for each bucket.
        config.path_style = !is_on("AWS_VIRTUAL_HOSTED_STYLE_REQUEST");
    }
    config.ca_bundle = variable("AWS_CA_BUNDLE").map(Into::into);
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_a_bucket_and_a_literal_key() {
        let split = |text| {
            split_url(text)
                .unwrap()
                .map(|(bucket, key)| format!("{bucket} {key}"))
        };
        assert_eq!(split("s3://b/a b/50%#1?.db").unwrap(), "s3://b a b/50%#1?.db");
        assert_eq!(split("GS://b.c/d/").unwrap(), "gs://b.c d");
        assert_eq!(split("az://c").unwrap(), "az://c ");
        assert_eq!(split("shop.db"), None);
        assert_eq!(split("./s3://b/shop.db"), None);
        for wrong in [
            "https://b/a",
            "s3:///a",
            "s3://id:hunter2@b/a",
            "s3://b/a//b",
            "s3://b/../a",
        ] {
            let error = split_url(wrong).unwrap_err();
            assert!(!format!("{error:#}").contains("hunter2"), "{error:#}");
        }
    }

    #[test]
    fn a_bucket_on_another_server_is_addressed_by_path() {
        let path_style = |set: &[(&str, &str)]| {
            let variable = |name: &str| set.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
            config("s3://b", variable).unwrap().path_style
        };
        let endpoint = ("AWS_ENDPOINT_URL", "https://store.example");
        assert!(!path_style(&[]));
        assert!(path_style(&[endpoint]));
        assert!(!path_style(&[
            endpoint,
            ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true")
        ]));
    }
}
