//! Reconciles a MigrationRollout, which is stored in the server's home group.

use super::object::{with_finalizer, without_finalizer};
use super::reconcile::{Next, read};
use super::{Reconciler, value};
use orion_api::Code;
use orion_crds::MigrationRollout;
use orion_crds::migration_rollout::reason;
use orion_engine::node::Hosted;
use orion_group::group::Object;
use orion_plan::{Obstacle, RolloutObserved, RolloutStepAction, now, plan_rollout, rollout_request};
use orion_web::admin::{Error, RolloutAdmin};

impl Reconciler {
    pub(super) async fn migration_rollout(&self, hosted: &Hosted, stored: &Object) -> Result<Next, Error> {
        let old = value(stored);
        let object: MigrationRollout = read(&old)?;
        let files = object.spec.migrations.config_map.name.clone();
        let joined = self.placement.fleet().map(|fleet| fleet.name());
        let mut observed = RolloutObserved {
            migrations: self.manifests.migration_summary(&files),
            rollout: match (&object.spec.fleet, RolloutObserved::name_in(&object)) {
                (Some(fleet), _) if Some(fleet.name.as_str()) != joined => {
                    let message = format!("this server is not in a fleet {}", fleet.name);
                    Err(Obstacle::passing(reason::GROUP_MISSING, message))
                }
                (_, None) => Ok(None),
                (_, Some(name)) => match self.rollouts.get_rollout(name).await {
                    Err(error) if error.code == Code::NotFound => Ok(None),
                    found => found.map(Some).map_err(obstacle),
                },
            },
            object,
        };
        match plan_rollout(&observed, &now()).action {
            Some(RolloutStepAction::Finalize(on)) => {
                let new = if on {
                    Some(with_finalizer(old))
                } else {
                    without_finalizer(old)
                };
                return self
                    .write(hosted, stored, new.as_ref())
                    .await
                    .map(|()| Next::Settled);
            }
            Some(RolloutStepAction::Start(name, plan)) => {
                observed.note(
                    match rollout_request(&observed, self.manifests.config_map(&files).await?, plan) {
                        Ok(request) => self.rollouts.start_rollout(name, request).await.map_err(obstacle),
                        Err(obstacle) => Err(obstacle),
                    },
                );
            }
            Some(RolloutStepAction::Change(name, change)) => {
                observed.note(self.rollouts.change_rollout(name, change).await.map_err(obstacle));
            }
            None => {}
        }
        let step = plan_rollout(&observed, &now());
        self.write_status(hosted, stored, old, &step.status).await?;
        Ok(Next::After(step.again))
    }
}

fn obstacle(error: Error) -> Obstacle {
    Obstacle::of_rollout(Some(error.code), error.to_string())
}
