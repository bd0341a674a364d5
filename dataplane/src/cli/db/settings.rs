//! `orion db groups set-failover` and `set-mode`: a group's placement settings.

use super::tables::fields;
use crate::cli::output::Format;
use orion_api::GroupName;
use orion_api::admin::{ChangePlacement, FailoverSettings, PlacementMode};
use orion_api::client::Client;
use std::io::Write;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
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
}

/// Options that are not given keep their value.
#[derive(Debug, clap::Args)]
pub(super) struct Failover {
    /// The name of the group.
    name: GroupName,
    /// The groups that may take over, comma-separated and in order of preference. Without a value, none.
    #[arg(long, value_delimiter = ',', num_args = 0..=1, value_name = "GROUPS")]
    standby_targets: Option<Vec<GroupName>>,
    /// The groups on other servers that this group is a standby for, comma-separated. Without a value, none.
    #[arg(long, value_delimiter = ',', num_args = 0..=1, value_name = "GROUPS")]
    standby_for: Option<Vec<GroupName>>,
    /// Whether a standby takes over by itself. The group then stops during an outage of the object store.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    automatic: Option<bool>,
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
    fn change(&self, before: FailoverSettings) -> ChangePlacement {
        let is_changed = self.automatic.is_some()
            || self.reset_max_staleness
            || self.promote_after_ms.or(self.max_staleness_ms).is_some();
        ChangePlacement {
            standby_targets: self.standby_targets.clone(),
            standby_for: self.standby_for.clone(),
            heartbeats: self.heartbeats,
            failover: is_changed.then(|| FailoverSettings {
                automatic: self.automatic.unwrap_or(before.automatic),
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
            (
                &options.name,
                options.change(group.placement.unwrap_or_default().failover),
            )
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
    };
    let group = client.change_placement(name, &change).await?;
    let here = client.list_groups().await?.groups;
    for target in change.standby_targets.iter().flatten() {
        if here.iter().all(|group| group.name != *target) {
            eprintln!(
                "Group \"{target}\" runs on other servers. It is a standby only after you run this there:\n  \
                 orion db groups set-failover {target} --standby-for {name}"
            );
        }
    }
    format.print(&group.placement.unwrap_or_default(), fields, out)
}
