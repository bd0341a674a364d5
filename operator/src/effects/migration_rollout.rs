//! One reconcile of a MigrationRollout: observes the servers' rollout, carries out the action of
//! [`plan_rollout`], and writes the status.

use super::database_sql::{config_map, summary};
use super::moves::serving;
use super::{Error, Shared, now, status};
use crate::cache::{ObjectKey, group_ref};
use crate::metrics::Kind;
use kube::{Api, ResourceExt};
use orion_api::client::{self, Client};
use orion_crds::MigrationRollout;
use orion_crds::migration_rollout::reason;
use orion_plan::{Obstacle, RolloutObserved, RolloutStepAction, plan_rollout, rollout_request};
use std::time::Duration;

/// Reconciles a MigrationRollout. Returns when to do so again at the latest.
pub async fn reconcile_rollout(shared: &Shared, object: &MigrationRollout) -> Result<Duration, Error> {
    let namespace = object.namespace().unwrap_or_default();
    let api: Api<MigrationRollout> = Api::namespaced(shared.client.clone(), &namespace);
    let files = ObjectKey::new(&namespace, &object.spec.migrations.config_map.name);
    let server = server_of(shared, object).await?;
    let mut observed = RolloutObserved {
        object: object.clone(),
        migrations: summary(shared, &files).await?,
        rollout: match (&server, RolloutObserved::name_in(object)) {
            (Err(obstacle), _) => Err(obstacle.clone()),
            (Ok(_), None) => Ok(None),
            (Ok(server), Some(name)) => match server.get_rollout(&name).await {
                Err(error) if error.code() == Some(orion_api::Code::NotFound) => Ok(None),
                found => found.map(Some).map_err(obstacle),
            },
        },
    };
    match (plan_rollout(&observed, &now()).action, &server) {
        (Some(RolloutStepAction::Finalize(on)), _) => {
            if let Some(written) = status::finalize(&api, &shared.writes, object, on)
                .await?
                .filter(|_| on)
            {
                shared.caches.wrote_rollout(written);
            }
            return Ok(Duration::from_secs(1));
        }
        (Some(RolloutStepAction::Start(name, plan)), Ok(server)) => {
            shared.metrics.acts(Kind::Rollout, "Start");
            shared.writes.next()?;
            observed.note(
                match rollout_request(&observed, config_map(shared, &files).await?, plan) {
                    Ok(request) => server.start_rollout(&name, &request).await.map_err(obstacle),
                    Err(obstacle) => Err(obstacle),
                },
            );
        }
        (Some(RolloutStepAction::Change(name, change)), Ok(server)) => {
            shared.metrics.acts(Kind::Rollout, "Change");
            shared.writes.next()?;
            observed.note(server.change_rollout(&name, &change).await.map_err(obstacle));
        }
        _ => {}
    }
    let step = plan_rollout(&observed, &now());
    if let Some(written) =
        status::write(&api, &shared.writes, object, object.status.as_ref(), &step.status).await?
    {
        shared.caches.wrote_rollout(written);
    }
    Ok(step.again)
}

/// A node of the object's group, or of any group of its fleet.
async fn server_of(shared: &Shared, object: &MigrationRollout) -> Result<Result<Client, Obstacle>, Error> {
    let (spec, caches) = (&object.spec, &shared.caches);
    let name = spec
        .fleet
        .as_ref()
        .or(spec.group_ref.as_ref())
        .map_or("", |it| &it.name);
    let key = ObjectKey::new(&object.namespace().unwrap_or_default(), name);
    let (kind, groups) = match spec.fleet {
        Some(_) => ("fleet", caches.groups_in(&key)),
        None => ("group", Vec::from_iter(caches.groups.get(&key))),
    };
    for group in &groups {
        if let Some(client) = serving(shared, &group_ref(&ObjectKey::of(&group.metadata))).await? {
            return Ok(Ok(client));
        }
    }
    Ok(Err(match groups.is_empty() {
        true => Obstacle::passing(
            reason::GROUP_MISSING,
            format!("there is no {kind} {name} in this namespace"),
        ),
        false => Obstacle::passing(reason::GROUP_NOT_READY, format!("the {kind} {name} is not ready")),
    }))
}

fn obstacle(error: client::Error) -> Obstacle {
    Obstacle::of_rollout(error.code(), error.to_string())
}
