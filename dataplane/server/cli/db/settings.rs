//! `orion group set-failover`, `set-mode`, `set-timings` and `set-durability`: a group's placement settings.

use super::tables::fields;
use crate::cli::output::Format;
use orion_api::GroupName;
use orion_api::admin::{ChangePlacement, Durability, FailoverSettings, Group, PlacementMode, Timings};
use orion_api::client::Client;
use std::io::Write;

#[derive(Debug, clap::Subcommand)]
#[allow(clippy::enum_variant_names, reason = "the variants name the commands")]
pub(in crate::cli) enum Command {
    /// Change a group's standbys and failover settings, and show all its placement settings.
    SetFailover(Failover),
    /// Change a group's placement mode and home region.
    SetMode {
        /// The name of the group.
        name: GroupName,
        /// single_region, regional_primary, dual_cloud_quorum, follow_the_tenant, read_global_write_home or
        /// manual.
        #[arg(value_parser = super::groups::mode)]
        mode: PlacementMode,
        /// The region where the group's writes are handled.
        #[arg(long, value_name = "REGION", required_if_eq("mode", "follow_the_tenant"))]
        home_region: Option<String>,
        /// With follow_the_tenant: for how many milliseconds another region must send most of a database's
        /// writes before the database moves [default: unchanged, at first 600000].
        #[arg(long)]
        tenant_window_ms: Option<u64>,
    },
    /// Adapt a group's heartbeat, lease and election timeout to the distance between its voters.
    SetTimings {
        /// The name of the group.
        name: GroupName,
        /// region, continent (round trips of up to 150 ms) or world (up to 400 ms). The options override its
        /// values.
        #[arg(value_parser = preset)]
        preset: Timings,
        /// The interval between the leader's heartbeats, in milliseconds.
        #[arg(long)]
        heartbeat_ms: Option<u64>,
        /// For how many milliseconds after a heartbeat a follower votes for no other member.
        #[arg(long)]
        lease_ms: Option<u64>,
        /// For how many milliseconds a follower waits for a heartbeat before it starts an election.
        #[arg(long)]
        election_timeout_ms: Option<u64>,
    },
    /// Set where a write must be before it is acknowledged, for databases without a durability of their own.
    /// Until then, that is archive with automatic failover, and quorum without.
    SetDurability {
        /// The name of the group.
        name: GroupName,
        /// quorum, archive or standby.
        #[arg(value_parser = durability)]
        level: Durability,
    },
}

fn preset(text: &str) -> Result<Timings, String> {
    let found = Timings::PRESETS.into_iter().find(|(name, _)| *name == text);
    Ok(found.ok_or("the presets are region, continent and world")?.1)
}

pub(super) fn durability(text: &str) -> Result<Durability, String> {
    let found = Durability::ALL.into_iter().find(|level| level.as_str() == text);
    Ok(found.ok_or("the levels are quorum, archive and standby")?)
}

/// Options that are not given keep their value.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Failover {
    /// The name of the group.
    name: GroupName,
    /// The groups that may take over, comma-separated and in order of preference. Without a value, none.
    #[arg(long, value_delimiter = ',', num_args = 0..=1, value_name = "GROUPS")]
    standby_targets: Option<Vec<GroupName>>,
    /// The groups on other servers that this group is a standby for, comma-separated. Without a value, none.
    #[arg(long, value_delimiter = ',', num_args = 0..=1, value_name = "GROUPS")]
    standby_for: Option<Vec<GroupName>>,
    /// Whether a standby takes over by itself. The durability is then archive unless you set another, so
    /// writes wait for the object store. With a standby in the same root, the group stops during its outage.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    automatic: Option<bool>,
    /// Whether automatic failover goes to the standby in another root, with a lease from the witness
    /// [default: true if that is the group's only standby].
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    between_roots: Option<bool>,
    /// For how many milliseconds the group must be silent before a standby takes over [at first 30000].
    #[arg(long)]
    promote_after_ms: Option<u64>,
    /// How many milliseconds of acknowledged writes a promotion may lose [at first 10000 for automatic
    /// failover, and no limit for a manual promotion].
    #[arg(long)]
    max_staleness_ms: Option<u64>,
    /// Remove the setting of --max-staleness-ms.
    #[arg(long, conflicts_with = "max_staleness_ms")]
    reset_max_staleness: bool,
    /// Whether the group archives heartbeats even without standby targets, for standbys of single databases.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    heartbeats: Option<bool>,
}

impl Failover {
    fn change(&self, group: Group) -> ChangePlacement {
        let placement = group.placement.unwrap_or_default();
        let (before, targets) = (
            placement.failover,
            self.standby_targets
                .as_ref()
                .unwrap_or(&placement.standby_targets),
        );
        let has_only_remote = group.remote_standby.is_some() && targets.is_empty();
        let is_changed = self.automatic.is_some()
            || self.between_roots.is_some()
            || self.reset_max_staleness
            || self.promote_after_ms.or(self.max_staleness_ms).is_some();
        ChangePlacement {
            standby_targets: self.standby_targets.clone(),
            standby_for: self.standby_for.clone(),
            heartbeats: self.heartbeats,
            failover: is_changed.then(|| FailoverSettings {
                automatic: self.automatic.unwrap_or(before.automatic),
                between_roots: self
                    .between_roots
                    .unwrap_or(before.between_roots || has_only_remote),
                promote_after_ms: self.promote_after_ms.unwrap_or(before.promote_after_ms),
                max_staleness_ms: self
                    .max_staleness_ms
                    .or(before.max_staleness_ms)
                    .filter(|_| !self.reset_max_staleness),
            }),
            ..ChangePlacement::default()
        }
    }
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (name, change) = match command {
        Command::SetFailover(options) => {
            // An empty change goes to the leader, which has the newest settings.
            let group = client
                .change_placement(&options.name, &ChangePlacement::default())
                .await?;
            (&options.name, options.change(group))
        }
        Command::SetMode {
            name,
            mode,
            home_region,
            tenant_window_ms,
        } => {
            let change = ChangePlacement {
                mode: Some(*mode),
                home_region: home_region.clone(),
                tenant_window_ms: *tenant_window_ms,
                ..ChangePlacement::default()
            };
            (name, change)
        }
        Command::SetTimings {
            name,
            preset,
            heartbeat_ms,
            lease_ms,
            election_timeout_ms,
        } => {
            let timings = Some(Timings {
                heartbeat_ms: heartbeat_ms.unwrap_or(preset.heartbeat_ms),
                lease_ms: lease_ms.unwrap_or(preset.lease_ms),
                election_timeout_ms: election_timeout_ms.unwrap_or(preset.election_timeout_ms),
            });
            (
                name,
                ChangePlacement {
                    timings,
                    ..ChangePlacement::default()
                },
            )
        }
        Command::SetDurability { name, level } => (
            name,
            ChangePlacement {
                durability: Some(*level),
                ..ChangePlacement::default()
            },
        ),
    };
    let group = client.change_placement(name, &change).await?;
    let here = client.list_groups().await?.groups;
    for target in change.standby_targets.iter().flatten() {
        if here.iter().all(|group| group.name != *target) {
            eprintln!(
                "Group \"{target}\" runs on other servers. It is a standby only after you run this there:\n  \
                 orion group set-failover {target} --standby-for {name}"
            );
        }
    }
    let placement = group.placement.unwrap_or_default();
    if let Some((preset, timings)) = change.mode.and_then(Timings::suggested_for)
        && timings != placement.timings
    {
        eprintln!(
            "The timings \"{preset}\" suit this mode. To use them, run:\n  orion group set-timings {name} {preset}"
        );
    }
    format.print(&placement, fields, out)
}
