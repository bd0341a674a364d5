//! Reconciles a PlacementMove.
//!
//! The object is stored in the group that the database leaves, because only that group's leader can start,
//! cancel or repair the move. One node then plans, acts and writes the status, even if the target has another
//! leader. The price is that a move fails if another move takes the database away before it starts.
//! A move of type Promote is stored in its target instead (`promotions.rs`).

use super::object::is_deleting;
use super::reconcile::{Next, Reconciler, read, reference};
use super::{database_key, value};
use orion_api::{Code, DatabaseId, DatabaseName};
use orion_crds::PlacementMove;
use orion_crds::placement_move::{Type, reason};
use orion_engine::node::Hosted;
use orion_group::group::Object;
use orion_plan::{
    MoveAction, MoveObserved, Obstacle, Seen, SubjectSeen, is_finished, now, operation_of, plan_move,
};
use orion_web::admin::Error;

impl Reconciler {
    pub(super) async fn placement_move(&self, hosted: &Hosted, object: &Object) -> Result<Next, Error> {
        let old = value(object);
        let mut observed = self.observe_move(hosted, read(&old)?).await?;
        let now = now();
        match plan_move(&observed, &now).action {
            Some(MoveAction::Start(name, operation, request)) => {
                match self.start(&name, operation, &request).await? {
                    Ok(record) => observed.operation = Seen::Known(Some(record)),
                    Err(obstacle) => observed.refusal = Some(obstacle),
                }
            }
            Some(MoveAction::Promote(name, operation, request)) => {
                self.promote(&mut observed, &name, operation, &request).await?;
            }
            Some(MoveAction::Cancel(name, operation)) => {
                if let Some(record) = self.cancel(&name, operation, "spec.cancel is true").await? {
                    observed.operation = Seen::Known(Some(record));
                }
            }
            Some(MoveAction::Repair(name, operation, request)) => {
                observed.repaired = Some(match self.placement.repair(&name, operation, &request).await {
                    Err(error) if error.code == Code::MoveRefused => Err(error.to_string()),
                    answer => Ok(answer.map(drop)?),
                });
            }
            Some(MoveAction::Expire) => {
                return self.write(hosted, object, None).await.map(|()| Next::Settled);
            }
            // A target on this node records a move only after the source has.
            Some(MoveAction::Withdraw(..)) | None => {}
        }
        let step = plan_move(&observed, &now);
        self.write_status(hosted, object, old, &step.status).await?;
        Ok(Next::After(step.again))
    }

    async fn observe_move(&self, hosted: &Hosted, object: PlacementMove) -> Result<MoveObserved, Error> {
        if object.spec.type_ == Type::Promote {
            return Ok(self.observe_promotion(hosted, object));
        }
        let record = operation_of(&object).and_then(|(name, id)| self.placement.operation(&name, id));
        let subject = match record.is_some() || is_finished(&object) {
            true => Err(missing("the plan does not need the database".to_owned())),
            false => self.see_subject(hosted, &object).await?,
        };
        Ok(MoveObserved {
            subject: subject.unwrap_or_else(SubjectSeen::Unavailable),
            target: self.see_target(&object.spec.target.name),
            operation: Seen::Known(record),
            promotion: None,
            refusal: None,
            repaired: None,
            is_awaited: false,
            object,
        })
    }

    async fn see_subject(
        &self,
        hosted: &Hosted,
        object: &PlacementMove,
    ) -> Result<Result<SubjectSeen, Obstacle>, Error> {
        let (name, id) = match self.identify(hosted, object) {
            Ok(found) => found,
            Err(obstacle) => return Ok(Err(obstacle)),
        };
        let Some(made) = self
            .get_database(hosted, name)
            .await?
            .filter(|made| made.id == id)
        else {
            return Ok(Err(missing(format!("there is no database with the id {id}"))));
        };
        if made.group != hosted.group.name && made.group.as_str() != object.spec.target.name {
            let message = format!(
                "another move has taken the database to {}; apply a new PlacementMove",
                made.group
            );
            return Ok(Err(Obstacle::lasting(reason::OTHER_MOVE, message)));
        }
        Ok(Ok(SubjectSeen::Found(reference(hosted), Box::new(made))))
    }

    /// The name and the id of the database that the spec means.
    fn identify(
        &self,
        hosted: &Hosted,
        object: &PlacementMove,
    ) -> Result<(DatabaseName, DatabaseId), Obstacle> {
        if let Some(unmanaged) = &object.spec.unmanaged {
            let database = unmanaged
                .database_id
                .parse()
                .ok()
                .and_then(|id| hosted.group.catalog.get(id));
            let absent = || {
                format!(
                    "the group {} has no database with the id {}",
                    unmanaged.group, unmanaged.database_id
                )
            };
            let database = database.ok_or_else(|| missing(absent()))?;
            return Ok((database.name.clone(), database.id));
        }
        let name = object
            .spec
            .database_ref
            .as_ref()
            .map_or("", |database| &database.name);
        let found = self
            .manifests
            .find(&database_key(name))
            .map(|(_, object)| value(&object));
        let database = found.ok_or_else(|| missing(format!("there is no Database {name}")))?;
        if is_deleting(&database) {
            return Err(missing(format!("the Database {name} is being deleted")));
        }
        let field = |field: &str| database["status"][field].as_str().unwrap_or_default();
        let recorded = field("databaseName")
            .parse()
            .ok()
            .zip(field("databaseId").parse().ok());
        recorded.ok_or_else(|| missing(format!("the Database {name} has not been created yet")))
    }
}

pub(super) fn missing(message: String) -> Obstacle {
    Obstacle::passing(reason::DATABASE_MISSING, message)
}
