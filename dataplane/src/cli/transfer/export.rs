//! `orion db export`: downloads a snapshot of a database into an SQLite file.

use super::{byte_progress, show_total};
use anyhow::Context;
use orion_api::client::Client;
use orion_api::{DatabaseName, Kind};
use orion_core::durable::{folder_of, sync_name};
use orion_core::signals::Signals;
use std::io::Write;
use std::path::Path;

/// Writes one version of a database to a new file. The file gets its name only when it is complete.
pub(in crate::cli) async fn export(client: &Client, name: &DatabaseName, path: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(!path.exists(), "{} already exists", path.display());
    // INVARIANT: no stale journal is next to the new file. SQLite would apply it, and so write pages of an
    // old database into the export. Tested by `nothing_is_exported_beside_the_journal_of_another_file`.
    for ending in ["-wal", "-journal"] {
        let mut left = path.to_owned();
        left.as_mut_os_string().push(ending);
        anyhow::ensure!(
            !left.exists(),
            "{} is left over from another database\nhelp: remove it, or export to another file name",
            left.display()
        );
    }
    let part = tempfile::Builder::new()
        .prefix(".orion-export-")
        .tempfile_in(folder_of(path));
    let mut part = part.with_context(|| format!("{} cannot be written", path.display()))?;
    let copy = async {
        let progress = byte_progress("exporting", None);
        if !progress.is_hidden() {
            show_total(&progress, client.get_database(name).await?.size_bytes);
        }
        let mut file = progress.wrap_write(&mut part);
        match client.copy_database(name, |piece| file.write_all(&piece)).await {
            // The usual hint about an unknown outcome makes no sense for a read.
            Err(error) if error.kind() == Kind::CommitUnknown => {
                anyhow::bail!(
                    "the export failed, and no file was created: {}\nhelp: run it again; if it fails \
                     again, see the server's log for the cause",
                    orion_core::error_chain::text(&error)
                )
            }
            copied => Ok(copied?),
        }
    };
    Signals::catch_with_hangup()?.unless(copy).await?;
    part.as_file().sync_all()?;
    part.persist_noclobber(path)?;
    sync_name(path)?;
    Ok(())
}
