//! PostgreSQL and Redis clients connect with the URLs in a Database's Secret.

use super::moves::NAMESPACE;
use crate::sample::Sample;
use crate::stage::Stage;
use crate::wire::{postgres, redis};
use anyhow::{Result, ensure};
use url::Url;

/// Follows the first move, which leaves the database in `eu`. Its former group `main` has to relay.
pub async fn postgres_and_redis_clients_use_the_urls_of_the_secret(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    sample.is_served_by("eu").await?;
    for group in ["eu", "main"] {
        let url = url_at(sample, "DATABASE_URL", group).await?;
        postgres(&url, "CREATE TABLE IF NOT EXISTS visits (via TEXT)")?;
        postgres(&url, &format!("INSERT INTO visits VALUES ('{group}')"))?;
        let row = postgres(&url, "SELECT via FROM visits ORDER BY rowid DESC LIMIT 1")?;
        ensure!(row.as_deref() == Some(group), "SELECT at {group}: {row:?}");

        let url = url_at(sample, "REDIS_URL", group).await?;
        redis(&url, &["SET", "via", group])?;
        let value = redis(&url, &["GET", "via"])?;
        ensure!(value == group, "GET at {group}: {value:?}");
    }
    Ok("both wrote and read at the new group and through the former one".into())
}

/// A URL of the Secret with the address of a group's Service, because only pods resolve the cluster's names.
pub async fn url_at(sample: &Sample<'_>, key: &str, group: &str) -> Result<Url> {
    let mut url = Url::parse(&sample.secret(key).await?)?;
    let host = url.host_str().unwrap_or_default();
    ensure!(
        host == format!("appdb.{}.svc", sample.namespace),
        "{key} names {host}"
    );
    let address = sample.field(&format!("service {group}"), ".spec.clusterIP")?;
    url.set_host(Some(&address))?;
    Ok(url)
}
