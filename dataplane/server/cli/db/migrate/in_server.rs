//! `orion db migrate --rehearse` and `--rollout`: sends the files to the server, and watches what it does.

use crate::cli::db::moves::patiently;
use crate::cli::db::rollouts;
use crate::cli::output::Format;
use anyhow::{Context, bail, ensure};
use orion_api::admin::{
    ChangeRollout, DatabaseSelection, DatabaseState, OperationId, RolloutAction, RolloutPlan, Wave,
};
use orion_api::client::Client;
use orion_api::{DatabaseName, Moment, RolloutName};
use orion_core::clock::now_ms;
use orion_core::signals::Signals;
use orion_migrate::Files;
use std::io::Write;
use std::path::Path;

#[derive(Debug, clap::Args)]
#[group(id = "in_server", multiple = true, conflicts_with_all = ["dry_run", "keep_going"])]
#[command(next_help_heading = "Rehearsals and rollouts, which need an admin token")]
pub(super) struct Options {
    /// Run the files on temporary branches, and report failures and lost data. No database changes.
    #[arg(long, conflicts_with_all = ["rollout", "wave", "pause_between_waves", "max_failures"])]
    rehearse: bool,
    /// Rehearse about this many databases, including the largest, and also one of each other schema.
    #[arg(long, requires = "rehearse", value_name = "COUNT")]
    sample: Option<u32>,
    /// Exit with status 0 even if the rehearsal finds lost rows, columns or values.
    #[arg(long, requires = "rehearse")]
    allow_data_loss: bool,
    /// Let the server apply the files. It goes on without this command. The options below imply this one.
    #[arg(long)]
    rollout: bool,
    /// Migrate these databases before the others: a share such as 5%, or a condition on labels such as
    /// plan=free. Repeat the option for several waves.
    #[arg(long, value_name = "SHARE|CONDITION", value_parser = wave)]
    wave: Vec<Wave>,
    /// Pause after each wave, until `orion rollout resume`.
    #[arg(long, requires = "wave")]
    pause_between_waves: bool,
    /// Stop when more databases than this have failed [default: 0].
    #[arg(long, value_name = "COUNT")]
    max_failures: Option<u64>,
    /// Start at most this many databases a second.
    #[arg(long, value_name = "COUNT")]
    rate: Option<u32>,
    /// The name of the rollout or the rehearsal. The same name never starts it twice [default: from the
    /// time].
    #[arg(long = "name", value_name = "NAME")]
    rollout_name: Option<RolloutName>,
    /// Return as soon as it has started.
    #[arg(long)]
    detach: bool,
}

impl Options {
    pub(super) fn is_wanted(&self) -> bool {
        let has_limit = self.max_failures.is_some() || self.rate.is_some();
        self.rehearse
            || self.rollout
            || self.detach
            || has_limit
            || !self.wave.is_empty()
            || self.rollout_name.is_some()
    }

    fn name(&self) -> anyhow::Result<RolloutName> {
        let time = Moment::TimeMs(now_ms() / 1000 * 1000)
            .to_string()
            .replace(['-', ':', 'Z'], "")
            .replace('T', "-");
        let kind = if self.rehearse { "rehearsal" } else { "rollout" };
        let generated = || format!("{kind}-{time}-{:.4}", OperationId::new_v4().to_string()).parse();
        Ok(self.rollout_name.clone().map_or_else(generated, Ok)?)
    }
}

pub(super) async fn run(
    client: &Client,
    all: &super::Options,
    database: Option<DatabaseName>,
    folder: &Path,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let options = &all.in_server;
    let files = Files::from_folder(folder).and_then(|files| files.migrations().map(|_| files));
    let files = files.with_context(|| format!("folder {}", folder.display()))?;
    let plan = RolloutPlan {
        select: DatabaseSelection {
            name: database,
            prefix: all.prefix.clone(),
            labels: (!all.label.is_empty()).then(|| all.label.join(",")),
            group: all.group.clone(),
            exclude: all.exclude.clone(),
        },
        rehearse: options.rehearse,
        sample: options.sample,
        waves: options.wave.clone(),
        pause_between_waves: options.pause_between_waves,
        max_failures: options.max_failures.unwrap_or(0),
        rate: options.rate,
        concurrency: Some(all.concurrency),
    };
    plan.check().map_err(anyhow::Error::msg)?;
    // A wrong URL fails here at once, and a mistyped name must not migrate the database that was to be left
    // out.
    client.list_nodes().await?;
    for name in plan.select.name.iter().chain(&plan.select.exclude) {
        let state = client.get_database(name).await?.state;
        ensure!(
            state != DatabaseState::Dropped,
            "database \"{name}\" was dropped; nothing was started"
        );
    }
    let (name, request) = (options.name()?, files.into_request(plan));
    let others = client.list_rollouts().await?.rollouts;
    let earlier = others.iter().find(|other| other.name == name);
    if let Some(earlier) = earlier {
        let time = Moment::TimeMs(earlier.created_at_ms / 1000 * 1000);
        // An old result must not pass for one on today's data.
        ensure!(
            !(options.rehearse && earlier.ended_at_ms.is_some()),
            "{name} has already run, at {time}\nhelp: choose another --name, or show its result with `orion rollout get {name}`"
        );
        eprintln!("{name} exists since {time}, and is not started again.");
    }
    for other in others.iter().filter(|other| {
        other.ended_at_ms.is_none() && other.name != name && !other.plan.rehearse && !options.rehearse
    }) {
        eprintln!(
            "orion: the rollout {} is {}; this one does not wait for it, or heed its waves",
            other.name,
            other.state.as_str()
        );
    }
    let mut signals = Signals::catch_with_hangup()?;
    let started = patiently(|| client.start_rollout(&name, &request)).await?;
    if options.detach {
        return rollouts::show(&started, format, out);
    }
    if earlier.is_none() {
        eprintln!("Started {name}.");
    }
    let watched = rollouts::watch(client, &name, options.allow_data_loss, format, out);
    let signal = tokio::select! {
        result = watched => return result,
        signal = signals.first() => signal,
    };
    if !options.rehearse {
        bail!(
            "{signal} ended this command, but the rollout goes on in the server\n\
             help: `orion rollout watch {name}` shows it, and `orion rollout pause {name}` pauses it"
        );
    }
    let cancel = ChangeRollout {
        action: Some(RolloutAction::Cancel),
        ..ChangeRollout::default()
    };
    signals
        .unless(async { Ok(patiently(|| client.change_rollout(&name, &cancel)).await?) })
        .await?;
    bail!("{signal} cancelled the rehearsal; no database was changed")
}

fn wave(text: &str) -> Result<Wave, String> {
    match text.parse::<u32>() {
        Ok(_) => Err(format!("a share needs its sign, as in {text}%")),
        Err(_) => text.parse(),
    }
}
