//! Runs end-to-end scenarios on a real Kubernetes cluster. They run in order, because later scenarios use
//! what earlier ones install. `e2e/run` creates the cluster and the images, and starts this program.
//!
//! `orion-e2e` runs all scenarios, `--short` only those in [`SHORT`], and `--part NAME` one of the [`PARTS`].
//! `--until NAME` stops after that scenario, and `--from NAME` starts with it in a cluster that was kept. The
//! first failure ends the run. Each line of output gives a scenario's measurements, or the reason why it was
//! skipped.

mod load;
mod machines;
mod outcome;
mod receiver;
mod sample;
mod scenarios;
mod stage;
mod wire;

use anyhow::{Context, Result, bail};
use outcome::Outcome;
use stage::Stage;
use std::future::Future;
use std::io::Write;
use std::pin::Pin;
use std::process::ExitCode;
use std::time::Instant;

const USAGE: &str = "usage: orion-e2e [--short | --part NAME] [--from NAME] [--until NAME]";

type Running<'a> = Pin<Box<dyn Future<Output = Result<String>> + 'a>>;
type Scenario = (&'static str, for<'a> fn(&'a Stage) -> Running<'a>);

/// Their names are what they prove.
macro_rules! scenarios {
    ($($module:ident::$name:ident),* $(,)?) => {
        &[$((stringify!($name), |stage| Box::pin(scenarios::$module::$name(stage)))),*]
    };
}

const SCENARIOS: &[Scenario] = scenarios![
    install::the_chart_installs,
    encryption::the_root_key_is_rotated_under_load,
    restores::a_database_is_restored_and_branched,
    failover::an_application_outlasts_the_loss_of_its_group,
    two_clouds::an_application_outlasts_the_loss_of_its_cloud_and_fails_back,
    fleet::an_application_keeps_its_secret_and_its_pod_in_a_fleet,
    managed_fleet::a_fleet_grows_heals_upgrades_and_shrinks_by_itself,
    platform::a_tenant_signs_up_through_the_platform_api,
    platform::mysql_and_grpc_clients_use_the_secret,
    platform::a_webhook_reaches_a_receiver_with_a_private_ca,
    platform::a_configuration_is_checked_before_a_pod_restarts,
    platform::a_standby_is_declared_by_its_url,
    platform::one_manifest_recovers_a_lost_group_and_ends_no_running_one,
    platform::client_tls_is_turned_on_later,
    previews::a_preview_namespace_comes_and_goes_with_its_branch,
    group::a_group_is_ready_in_time,
    group::columns_tell_what_there_is,
    group::rw_leads_to_the_leader_and_ro_to_the_others,
    group::an_application_elsewhere_uses_secret_and_service,
    plugin::kubectl_orion_shows_the_status_and_opens_a_shell,
    moves::a_database_moves_and_no_request_fails,
    protocols::postgres_and_redis_clients_use_the_urls_of_the_secret,
    moves::an_application_outlasts_moves_a_drain_and_its_group,
    group::the_readme_holds,
    secrets::tokens_are_renewed_and_no_request_fails,
    secrets::the_tokens_of_one_database_are_revoked_alone,
    secrets::certificates_are_renewed_and_no_request_fails,
    secrets::a_group_speaks_https,
    wrong::what_is_wrong_with_a_group_is_said_and_heals,
    wrong::a_name_that_is_taken_is_said_and_heals,
    members::the_group_scales_up_and_down,
    members::disks_grow_while_they_are_used,
    members::a_roll_fails_no_request,
    failures::a_killed_node_comes_back,
    failures::a_killed_operator_comes_back,
    failures::a_cut_off_node_is_done_without,
    failures::a_lost_disk_is_replaced,
    failures::a_destroyed_disk_is_made_up_for,
    failures::a_drain_waits_for_the_group,
    failures::the_object_store_may_be_away,
    install::another_operator_restarts_nothing,
    install::kustomize_takes_over_from_the_chart,
    deletion::databases_go_or_stay_as_they_say,
    deletion::a_group_comes_back_from_its_object_store,
    deletion::a_group_takes_its_data_along,
    deletion::a_namespace_goes_with_all_that_is_in_it,
    install::the_operator_was_refused_nothing,
    clean_install::kustomize_alone_runs_a_group_in_three_zones,
    clean_install::the_chart_brings_a_group_along,
    upgrade::the_last_release_is_upgraded_and_rolled_back_under_load,
];

/// The scenarios that CI runs. They run in the order of [`SCENARIOS`], so each must also be listed there.
const SHORT: &[Scenario] = scenarios![
    install::the_chart_installs,
    group::a_group_is_ready_in_time,
    group::columns_tell_what_there_is,
    group::rw_leads_to_the_leader_and_ro_to_the_others,
    group::an_application_elsewhere_uses_secret_and_service,
    plugin::kubectl_orion_shows_the_status_and_opens_a_shell,
    moves::a_database_moves_and_no_request_fails,
    protocols::postgres_and_redis_clients_use_the_urls_of_the_secret,
    install::the_operator_was_refused_nothing,
];

/// Each part runs in a new cluster, from the named scenario to the start of the next part.
const PARTS: [(&str, &str); 4] = [
    ("clouds", "the_chart_installs"),
    ("platform", "a_tenant_signs_up_through_the_platform_api"),
    ("group", "a_group_is_ready_in_time"),
    (
        "upgrade",
        "the_last_release_is_upgraded_and_rolled_back_under_load",
    ),
];

/// Each part has these too, except for the last, which installs another release.
const IN_EACH_PART: &[Scenario] = scenarios![
    install::the_chart_installs,
    install::the_operator_was_refused_nothing,
];

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let chosen = chosen()?;
    let stage = Stage::new().await?;
    let mut out = std::io::stdout();
    let (mut outcomes, mut code) = (Vec::new(), ExitCode::SUCCESS);
    for (name, scenario) in chosen {
        let began = Instant::now();
        let outcome = Outcome::of(scenario(&stage).await, &stage);
        let seconds = began.elapsed().as_secs_f32();
        let (word, reported) = match &outcome {
            Outcome::Passed(measured) => ("ok", measured.clone()),
            Outcome::Failed(error) => ("FAIL", format!("{error:#}\n{}", state(&stage))),
            Outcome::Skipped(missing) => ("skip", missing.to_string()),
        };
        writeln!(out, "{word:4} {seconds:6.1} s  {name}: {reported}")?;
        outcomes.push(outcome);
        if let Some(Outcome::Failed(_)) = outcomes.last() {
            code = ExitCode::FAILURE;
            break;
        }
    }
    writeln!(out, "{}", outcome::summary(&outcomes))?;
    Ok(code)
}

fn position(name: &str) -> Result<usize> {
    let position = SCENARIOS.iter().position(|(known, _)| *known == name);
    position.with_context(|| format!("there is no scenario {name}"))
}

fn part(name: &str) -> Result<Vec<Scenario>> {
    let index = PARTS.iter().position(|(known, _)| *known == name);
    let index = index.with_context(|| format!("there is no part {name}"))?;
    let first = position(PARTS[index].1)?;
    Ok(match PARTS.get(index + 1) {
        Some((_, next)) => [&SCENARIOS[first..position(next)?], IN_EACH_PART].concat(),
        None => SCENARIOS[first..].to_vec(),
    })
}

/// The scenarios that the arguments name.
fn chosen() -> Result<Vec<Scenario>> {
    let mut from = 0;
    let mut until = SCENARIOS.len();
    let mut tier = SCENARIOS.to_vec();
    let mut arguments = std::env::args().skip(1);
    while let Some(option) = arguments.next() {
        let mut name = || arguments.next().context(USAGE);
        match option.as_str() {
            "--short" => tier = SHORT.to_vec(),
            "--part" => tier = part(&name()?)?,
            "--from" => from = position(&name()?)?,
            "--until" => until = position(&name()?)? + 1,
            _ => bail!("no such option: {option}\n{USAGE}"),
        }
    }
    for (name, _) in &tier {
        position(name)?;
    }
    let range = SCENARIOS.get(from..until).context("it ends before it begins")?;
    let is_in_tier = |(name, _): &Scenario| tier.iter().any(|(listed, _)| listed == name);
    Ok(range.iter().copied().filter(is_in_tier).collect())
}

/// The state that is most useful for diagnosing a failure.
fn state(stage: &Stage) -> String {
    let reconciles = [
        "get fleet,rg,db,pm,pods,pvc -A -o wide",
        "-n data get rg main -o jsonpath={.status.conditions}",
        "-n orion-system logs -l app.kubernetes.io/name=orion-operator --tail=20 --prefix",
        "-n data logs -l orion-db.dev/group=main --tail=5 --prefix",
        "-n data events --types=Warning",
    ];
    let shown = reconciles
        .iter()
        .map(|reconcile| stage.kubectl(reconcile).unwrap_or_else(|error| error.to_string()));
    shown.collect::<Vec<_>>().join("\n")
}
