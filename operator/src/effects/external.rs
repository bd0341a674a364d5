//! Reaches a standby group in another cluster, by the URL and the Secrets in `failover.remoteStandby`.

use super::nodes::{ANSWER, REPLY, REPLY_BYTES_MAX};
use super::{Error, Shared, secrets};
use crate::cache::ObjectKey;
use crate::plan::{Obstacle, remote_standby_of};
use kube::ResourceExt;
use orion_api::admin::{CopyOptions, Group};
use orion_api::client::{Client, Trust};
use orion_crds::ReplicationGroup;
use orion_crds::group::{RemoteStandby, reason};
use orion_crds::placement_move::reason::GROUP_NOT_READY;

/// The group's standby, if that is in another cluster. The status has it until its pairing is removed.
pub(super) fn standby_of(group: &ReplicationGroup) -> Option<&RemoteStandby> {
    let name = remote_standby_of(group)?;
    let recorded = group
        .status
        .as_ref()
        .and_then(|status| status.external_standby.as_ref());
    let mut named = group.spec.failover.remote_standby.iter().chain(recorded);
    named
        .find(|standby| standby.name == name)
        .filter(|standby| standby.url.is_some())
}

/// A standby in another cluster.
pub(super) struct External {
    pub(super) client: Client,
    /// How the source's nodes reach it.
    pub(super) address: CopyOptions,
}

impl External {
    pub(super) async fn connect(
        shared: &Shared,
        group: &ReplicationGroup,
        standby: &RemoteStandby,
    ) -> Result<Result<External, Obstacle>, Error> {
        let token = standby
            .token_secret
            .as_ref()
            .map(|entry| (&entry.name, entry.key.as_str()));
        let authority = standby
            .ca_bundle_secret
            .as_ref()
            .map(|secret| (&secret.name, "ca.crt"));
        let mut texts = [None, None];
        for (text, entry) in texts.iter_mut().zip([token, authority]) {
            let Some((name, key)) = entry else { continue };
            let seen = secrets::read(
                shared,
                &ObjectKey::new(&group.namespace().unwrap_or_default(), name),
            )
            .await?;
            *text =
                seen.and_then(|seen| Some(String::from_utf8_lossy(seen.data.get(key)?).trim().to_owned()));
            if text.is_none() {
                return Ok(Err(Obstacle::passing(
                    reason::SECRET_MISSING,
                    format!("there is no Secret {name} with {key}"),
                )));
            }
        }
        let [token, authority] = texts;
        let trust = authority
            .as_ref()
            .map(|pem| Trust::with_pem(pem.as_bytes()))
            .transpose();
        let url = standby.url.as_deref().unwrap_or_default();
        let client =
            trust.and_then(|trust| Client::trusting(url, token.as_deref(), &trust.unwrap_or_default()));
        Ok(match client {
            Ok(client) => Ok(External {
                client: client.of_server().within(REPLY).taking(REPLY_BYTES_MAX),
                address: CopyOptions {
                    source_url: standby.url.clone(),
                    source_ca: authority,
                    bandwidth: None,
                },
            }),
            Err(error) => Err(Obstacle::passing(
                reason::SECRET_INVALID,
                format!("failover.remoteStandby: {error}"),
            )),
        })
    }

    /// What the standby reports. The message of a failure is stable, because it goes into the status.
    pub(super) async fn ask(&self, name: &str) -> Result<Group, Obstacle> {
        let unanswered = || Obstacle::unanswered(name);
        let group = name.parse().map_err(|_| unanswered())?;
        self.client
            .clone()
            .within(ANSWER)
            .get_group(&group)
            .await
            .map_err(|error| {
                tracing::info!(%error, standby = name, "a standby in another cluster did not answer");
                match error.code() {
                    Some(code) => Obstacle::passing(
                        GROUP_NOT_READY,
                        format!("{name} answered {}; check its name and its token", code.as_str()),
                    ),
                    None => Obstacle::passing(
                        GROUP_NOT_READY,
                        format!("{name} does not answer at its URL, or its certificate is not trusted"),
                    ),
                }
            })
    }
}
