//! `orion db plan`, `move`, `operations`, `cancel`, `repair` and `reconcile`.

use super::tables::databases;
use crate::cli::output::{Format, Rows, size};
use anyhow::{Context, bail};
use orion_api::admin::{
    CancelOperation, DatabaseState, MovePhase, MovePlan, Operation, OperationId, OperationStatus,
    ProbeForwarding, Probed, Refusal, RepairOperation, StartMove,
};
use orion_api::client::{Client, Started, Trust};
use orion_api::{Code, DatabaseName, GroupName, Kind, NodeId};
use std::io::{IsTerminal, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// How often a running move or drain is polled.
pub(super) const POLL: Duration = Duration::from_millis(50);

/// How long a command that waits tolerates a server that does not answer, as during its restart.
const OUTAGE: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Show what a move would do, or why it cannot start. Nothing is changed.
    Plan {
        /// The name of the database.
        name: DatabaseName,
        /// The group to move it to.
        #[arg(long)]
        target_group: GroupName,
        #[command(flatten)]
        target: Target,
    },
    /// Move a database to another group while it is in use, and wait for the move to finish.
    ///
    /// Within one object-store root, no pages are copied. A target in another root copies them from the source
    /// first. Writes wait briefly while the last changes are flushed and ownership is transferred.
    Move {
        /// The name of the database.
        name: DatabaseName,
        /// The group to move it to.
        #[arg(long)]
        target_group: GroupName,
        /// How long an open transaction may delay the move before it is rolled back, in milliseconds
        /// [default: 5000].
        #[arg(long)]
        drain_timeout_ms: Option<u64>,
        /// How long the move may take before it fails, in milliseconds [default: an hour, or a day between
        /// roots].
        #[arg(long)]
        timeout_ms: Option<u64>,
        /// Return as soon as the move has started.
        #[arg(long)]
        no_wait: bool,
        #[command(flatten)]
        target: Target,
    },
    /// List the moves of a database.
    Operations {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Cancel a move. The database stays in its source group, unless the target has claimed it already.
    Cancel {
        /// The name of the database.
        name: DatabaseName,
        /// The id of the move, as `orion db operations` shows it.
        operation: OperationId,
        /// The reason to store in the record of the move.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Make a running move resume at once from its recorded state.
    Repair {
        /// The name of the database.
        name: DatabaseName,
        /// The id of the move, as `orion db operations` shows it.
        operation: OperationId,
        /// Do nothing unless the move is in this phase.
        #[arg(long, value_parser = phase)]
        phase: Option<MovePhase>,
        /// The reason to write to the server's log.
        #[arg(long)]
        reason: Option<String>,
    },
    /// Make all moves and drains resume at once, and list the running moves. They also resume by themselves.
    Reconcile,
}

/// A target group that runs on other servers.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Target {
    /// The URL of a server of the target group, if that group runs on other servers.
    #[arg(long, value_name = "URL")]
    target_url: Option<String>,
    /// An admin token for the target group's servers.
    #[arg(
        long,
        env = "ORION_TARGET_AUTH_TOKEN",
        hide_env_values = true,
        value_name = "TOKEN"
    )]
    target_token: Option<String>,
    /// Additional CA certificates to trust for the target (PEM).
    #[arg(long, value_name = "FILE", requires = "target_url")]
    target_ca_cert: Option<PathBuf>,
    /// The URL at which the source's servers reach the target, if it is not --target-url.
    #[arg(long, value_name = "URL", requires = "target_url")]
    forward_url: Option<String>,
    /// For a target in another object-store root: the URL at which it reaches the source, if that is not --url.
    #[arg(long, value_name = "URL", requires = "target_url")]
    source_url: Option<String>,
    /// For a target in another root: additional CA certificates that it trusts for the source (PEM).
    #[arg(long, value_name = "FILE", requires = "target_url")]
    source_ca_cert: Option<PathBuf>,
    /// For a target in another root: the most bytes that it copies per second, such as 20MiB.
    #[arg(long, value_name = "SIZE", value_parser = crate::config::parse_size, requires = "target_url")]
    bandwidth: Option<u64>,
}

impl Target {
    /// Whether the options name other servers.
    pub(super) fn is_remote(&self) -> bool {
        self.target_url.is_some()
    }

    /// Whether the source's servers are to reach the target at another URL than this command.
    pub(super) fn has_forward_url(&self) -> bool {
        self.forward_url.is_some()
    }

    /// The URL at which the source's servers reach the target, if the options name one.
    fn forward_url(&self) -> Option<&String> {
        self.forward_url.as_ref().or(self.target_url.as_ref())
    }

    /// The request for a move to `group`, and a client of the target if it runs on other servers.
    pub(super) fn connect(&self, group: &GroupName) -> anyhow::Result<(StartMove, Option<Client>)> {
        let mut request = StartMove::to(group.clone());
        let Some(url) = &self.target_url else {
            return Ok((request, None));
        };
        let mut trust = Trust::default();
        if let Some(file) = &self.target_ca_cert {
            let context = || format!("--target-ca-cert {}", file.display());
            let text = orion_api::text::read(file).with_context(context)?;
            trust = Trust::with_pem(text.as_bytes()).with_context(context)?;
            request.target_ca = Some(certificates_in(&text));
        }
        request.target_url = self.forward_url().cloned();
        if let Some(file) = &self.source_ca_cert {
            let text = orion_api::text::read(file)
                .with_context(|| format!("--source-ca-cert {}", file.display()))?;
            request.copy.source_ca = Some(certificates_in(&text));
        }
        (request.copy.source_url, request.copy.bandwidth) = (self.source_url.clone(), self.bandwidth);
        let client = Client::trusting(url, self.target_token.as_deref(), &trust)?;
        Ok((request, Some(client.of_server())))
    }

    /// Checks that this command reaches the target, and that the source would forward requests to it.
    pub(super) async fn check(
        &self,
        source: &Client,
        target: Option<&Client>,
        request: &StartMove,
    ) -> anyhow::Result<()> {
        check_reachable(target).await?;
        let (Some(target), Some(url)) = (target, &request.target_url) else {
            return Ok(());
        };
        let probe = ProbeForwarding {
            target_url: url.clone(),
            target_ca: request.target_ca.clone(),
        };
        let group = &request.target_group;
        let problem = match source.probe_forwarding(&probe).await {
            Ok(Probed::Node(node)) if is_outside(target, group, node).await? => {
                format!("it leads to node {node}, which is not a member of group \"{group}\"")
            }
            Ok(Probed::Node(_)) => return Ok(()),
            Ok(Probed::Unreachable(why)) if self.has_forward_url() => why,
            // The groups may be meant to have no connection, if applications are pointed at the target.
            Ok(Probed::Unreachable(why)) => {
                eprintln!(
                    "The source cannot forward requests to {url}: {why}. Point applications at the target, or \
                     pass --forward-url."
                );
                return Ok(());
            }
            Err(error) if error.code() == Some(Code::NotFound) => {
                eprintln!("The source is too old to check that {url} leads to group \"{group}\".");
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        bail!(
            "the source cannot forward requests to {url}: {problem}\n\
             help: nothing was changed; pass the URL at which the source's servers reach group \"{group}\" with \
             --forward-url"
        )
    }
}

/// Whether the target has the group, and the node is no member of it. The plan reports a missing group.
async fn is_outside(target: &Client, group: &GroupName, node: NodeId) -> anyhow::Result<bool> {
    match target.get_group(group).await {
        Err(error) if error.code() == Some(Code::NotFound) => Ok(false),
        group => Ok(group?.members.iter().all(|member| member.node != node)),
    }
}

/// Only the certificates of a PEM file. The file may hold a private key too, which must not leave this
/// machine.
fn certificates_in(pem: &str) -> String {
    const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
    const END: &str = "-----END CERTIFICATE-----";
    let bodies = pem
        .split(BEGIN)
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(END)?.0));
    bodies.map(|body| [BEGIN, body, END, "\n"].concat()).collect()
}

fn phase(text: &str) -> Result<MovePhase, String> {
    let found = MovePhase::ALL.into_iter().find(|phase| phase.as_str() == text);
    found.ok_or_else(|| {
        format!(
            "the phases are {}",
            MovePhase::ALL.map(MovePhase::as_str).join(", ")
        )
    })
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let one = |operation: &Operation| operations(std::slice::from_ref(operation));
    match command {
        Command::Plan {
            name,
            target_group,
            target,
        } => {
            let (request, remote) = target.connect(target_group)?;
            target.check(client, remote.as_ref(), &request).await?;
            let plan = client.plan_move(remote.as_ref(), name, &request).await?;
            format.print(&plan, plan_table, out)?;
            refuse_if_any(name, &plan.refusals)
        }
        Command::Move {
            name,
            target_group,
            drain_timeout_ms,
            timeout_ms,
            no_wait,
            target,
        } => {
            let (mut request, remote) = target.connect(target_group)?;
            (request.drain_timeout_ms, request.timeout_ms) = (*drain_timeout_ms, *timeout_ms);
            let database = client.get_database(name).await?;
            let is_settled = database.operation.is_none() && database.state != DatabaseState::Dropped;
            let is_there = database.group == *target_group;
            if let Some(target) = remote.as_ref().filter(|_| is_settled && is_there)
                && target
                    .get_database(name)
                    .await
                    .ok()
                    .is_none_or(|it| it.id != database.id)
                && database.state != DatabaseState::Released
            {
                bail!(
                    "both groups are named \"{target_group}\"\nhelp: create a group with another name at the \
                     target, with `orion group create`"
                );
            }
            if is_settled && is_there {
                eprintln!("Database \"{name}\" is in group \"{target_group}\" already.");
                return format.print(&database, |it| databases(std::slice::from_ref(it)), out);
            }
            target.check(client, remote.as_ref(), &request).await?;
            let mut operation = start(client, remote.as_ref(), name, database.operation, &request).await?;
            if !no_wait {
                operation = wait(client, operation, show_phase).await?;
            }
            format.print(&operation, one, out)?;
            check_outcome(&operation)
        }
        Command::Operations { name } => {
            let all = client.list_operations(name).await?.operations;
            format.print(&all, |all| operations(all), out)
        }
        Command::Cancel {
            name,
            operation,
            reason,
        } => {
            let request = CancelOperation {
                reason: reason.clone(),
            };
            let operation = client.cancel_operation(name, *operation, &request).await?;
            let operation = wait(client, operation, show_phase).await?;
            format.print(&operation, one, out)?;
            if operation.status == OperationStatus::Completed {
                bail!("the move completed before it could be cancelled");
            }
            Ok(())
        }
        Command::Repair {
            name,
            operation,
            phase,
            reason,
        } => {
            let (phase, reason) = (*phase, reason.clone());
            let operation = client
                .repair_operation(name, *operation, &RepairOperation { phase, reason })
                .await?;
            format.print(&operation, one, out)?;
            if matches!(
                operation.status,
                OperationStatus::Failed | OperationStatus::Cancelled
            ) {
                let (source, target) = (&operation.source_group, &operation.target_group);
                bail!(
                    "the move has ended, and group \"{source}\" still has the database\n\
                     help: start a new one with `orion db move {name} --target-group {target}`"
                );
            }
            Ok(())
        }
        Command::Reconcile => {
            let running = client.reconcile().await?.operations;
            format.print(&running, |all| operations(all), out)
        }
    }
}

/// Asks the target first, so that an error names the server and the option that it is about.
pub(super) async fn check_reachable(target: Option<&Client>) -> anyhow::Result<()> {
    let Some(target) = target else { return Ok(()) };
    let Err(error) = target.list_groups().await else {
        return Ok(());
    };
    let help = match error.kind() {
        Kind::Unauthenticated | Kind::Forbidden => "pass an admin token of the target with --target-token",
        _ => "check --target-url, and --target-ca-cert if the target has a private CA",
    };
    bail!(
        "the target at {} cannot be used: {}\nhelp: {help}",
        target.root(),
        orion_core::error_chain::text(&error)
    )
}

/// Starts a move, or returns the `running` one if it has the same target.
pub(super) async fn start(
    client: &Client,
    target: Option<&Client>,
    name: &DatabaseName,
    running: Option<OperationId>,
    request: &StartMove,
) -> anyhow::Result<Operation> {
    if let Some(id) = running {
        let running = client.get_operation(name, id).await?;
        if running.target_group == request.target_group {
            return Ok(running);
        }
    }
    match client
        .start_move(target, name, OperationId::new_v4(), request)
        .await?
    {
        Started::Recorded(operation) => Ok(*operation),
        Started::Refused(refusals) => bail!(refusal(name, &refusals)),
    }
}

/// Waits for the end of a move, and calls `changed` with each new phase or error.
pub(super) async fn wait(
    client: &Client,
    mut operation: Operation,
    changed: impl Fn(&Operation),
) -> anyhow::Result<Operation> {
    let (name, id) = (operation.database.clone(), operation.id);
    let mut shown = None;
    while operation.status == OperationStatus::Running {
        let state = Some((operation.phase, operation.reason.clone(), operation.progress));
        if shown != state {
            changed(&operation);
            shown = state;
        }
        tokio::time::sleep(POLL).await;
        let next = patiently(|| client.get_operation(&name, id)).await;
        operation = next.with_context(|| format!("move {id} continues, but its progress cannot be read"))?;
    }
    Ok(operation)
}

/// Repeats a read while the server is away or has no leader, for up to [`OUTAGE`].
pub(super) async fn patiently<T, F>(read: impl Fn() -> F) -> Result<T, orion_api::client::Error>
where
    F: Future<Output = Result<T, orion_api::client::Error>>,
{
    let began = Instant::now();
    loop {
        match read().await {
            Err(error)
                if began.elapsed() < OUTAGE
                    && matches!(
                        error.kind(),
                        Kind::Unavailable | Kind::NotLeader | Kind::CommitUnknown | Kind::Overloaded
                    ) =>
            {
                tokio::time::sleep(POLL * 4).await;
            }
            result => return result,
        }
    }
}

/// An error if the move has ended without moving the database.
pub(super) fn check_outcome(operation: &Operation) -> anyhow::Result<()> {
    let what = match operation.status {
        OperationStatus::Running | OperationStatus::Completed => return Ok(()),
        OperationStatus::Cancelled => "was cancelled",
        OperationStatus::Failed => "failed",
    };
    let (name, source) = (&operation.database, &operation.source_group);
    let reason = operation.reason.as_deref().unwrap_or("no reason was recorded");
    bail!(
        "the move of database \"{name}\" {what}: {reason}\nhelp: nothing was lost; the database is still in group \"{source}\""
    )
}

pub(super) fn show_phase(operation: &Operation) {
    if !std::io::stderr().is_terminal() {
        return;
    }
    let copied = (operation.progress)
        .map(|it| format!("{} of {} are copied", size(it.copied_bytes), size(it.total_bytes)));
    let doing = match operation.phase {
        MovePhase::Cloning if copied.is_some() => copied.as_deref().unwrap_or_default(),
        MovePhase::CatchingUp => "the target copies what changed meanwhile",
        MovePhase::Planned => "the groups prepare while the database serves",
        MovePhase::Fenced => "writes wait while the last changes are flushed",
        MovePhase::Cloning => "the target recovers the databases of the lost group",
        _ => "ownership passes to the target group",
    };
    let reason = operation
        .reason
        .as_ref()
        .map(|reason| format!(" ({})", reason.escape_debug()));
    eprintln!(
        "{}: {doing}{}",
        operation.phase.as_str(),
        reason.unwrap_or_default()
    );
}

fn refusal(name: &DatabaseName, refusals: &[Refusal]) -> String {
    format!("database \"{name}\" cannot be moved: {}", Refusal::join(refusals))
}

fn refuse_if_any(name: &DatabaseName, refusals: &[Refusal]) -> anyhow::Result<()> {
    anyhow::ensure!(refusals.is_empty(), refusal(name, refusals));
    Ok(())
}

fn plan_table(plan: &MovePlan) -> Rows {
    let mut rows = Rows::new(&[
        "DATABASE", "FROM", "TO", "SIZE", "TO FLUSH", "TO COPY", "POSSIBLE",
    ]);
    rows.add(vec![
        plan.arrival.database.to_string(),
        plan.arrival.source_group.to_string(),
        plan.target_group.to_string(),
        size(plan.size_bytes),
        size(plan.flush_bytes),
        size(if plan.copies { plan.size_bytes } else { 0 }),
        if plan.refusals.is_empty() { "yes" } else { "no" }.to_owned(),
    ]);
    if plan.notes.is_empty() {
        return rows;
    }
    let mut notes = Rows::new(&["NOTES"]);
    plan.notes.iter().for_each(|note| notes.add(vec![note.clone()]));
    rows.then(notes)
}

pub(super) fn operations(all: &[Operation]) -> Rows {
    let mut rows = Rows::new(&[
        "OPERATION",
        "DATABASE",
        "FROM",
        "TO",
        "STATUS",
        "PHASE",
        "PAUSE",
        "REASON",
    ]);
    for operation in all {
        rows.add(vec![
            operation.id.to_string(),
            operation.database.to_string(),
            operation.source_group.to_string(),
            operation.target_group.to_string(),
            operation.status.as_str().to_owned(),
            match operation
                .progress
                .filter(|_| operation.phase == MovePhase::Cloning)
            {
                Some(it) => format!("cloning ({} %)", it.copied_bytes * 100 / it.total_bytes.max(1)),
                None => operation.phase.as_str().to_owned(),
            },
            operation
                .pause_ms
                .map_or_else(|| "-".to_owned(), |ms| format!("{ms} ms")),
            operation.reason.clone().unwrap_or_else(|| "-".to_owned()),
        ]);
    }
    rows
}
