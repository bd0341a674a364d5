//! Observes and starts a PlacementMove of type Promote.
//!
//! The object is stored in the target group, because the source may be dead or run on other servers. The
//! target's leader writes the status. If the source is a healthy group of this node, the promotion is a move,
//! which only the source's leader can start.

use super::moves::missing;
use super::reconcile::{Reconciler, read, reference};
use super::{database_key, value};
use orion_api::admin::{OperationId, Standby, StartPromotion};
use orion_api::{Code, DatabaseId, DatabaseName, Kind};
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;
use orion_crds::{Database, PlacementMove};
use orion_engine::node::Hosted;
use orion_group::group::Object;
use orion_plan::{
    MoveAction, MoveObserved, Obstacle, PromotionSeen, PromotionSubject, Seen, SubjectSeen, is_finished, now,
    plan_move, promotion_id, recorded_id,
};
use orion_web::admin::Error;

impl Reconciler {
    /// `target` is the group that stores the object.
    pub(super) fn observe_promotion(&self, target: &Hosted, object: PlacementMove) -> MoveObserved {
        let subject = (!is_finished(&object))
            .then(|| self.subject(target, &object))
            .flatten();
        // The source counts as silent, because the request for a promotion finds out whether it is.
        let unavailable = match &subject {
            Some(subject) => Obstacle::unanswered(&subject.source.name),
            None => missing(format!(
                "the database is not on this server, and {} has no standby of it",
                target.group.name
            )),
        };
        let promotion = subject.map(|subject| {
            let catalog = &target.group.catalog;
            let has_arrived = catalog
                .get(subject.id)
                .is_some_and(|database| database.holds_name());
            let records = match self.placement.operation(&subject.name, promotion_id(&object)) {
                Some(own) => vec![own],
                None => {
                    let all = catalog
                        .moves
                        .all()
                        .into_iter()
                        .filter(|record| record.database == subject.id);
                    all.map(|record| record.describe(&target.group.name)).collect()
                }
            };
            let standbys = self.manifests.node.standbys(Some(subject.name.as_str()));
            PromotionSeen {
                is_other_root: standbys
                    .iter()
                    .any(|it| it.database_id == subject.id && it.copies),
                subject,
                records: Seen::Known(records),
                has_arrived,
            }
        });
        MoveObserved {
            subject: SubjectSeen::Unavailable(unavailable),
            target: self.see_target(&object.spec.target.name),
            operation: Seen::Known(None),
            promotion,
            refusal: None,
            repaired: None,
            is_awaited: false,
            object,
        }
    }

    /// The database that the spec means: in a group of this node, or else among the target's standbys.
    fn subject(&self, target: &Hosted, object: &PlacementMove) -> Option<PromotionSubject> {
        let (spec, node) = (&object.spec, &self.manifests.node);
        let named = spec.database_ref.as_ref().map(|database| database.name.as_str());
        let stored = named.and_then(|name| self.manifests.find(&database_key(name)));
        let database = stored.and_then(|(_, stored)| read::<Database>(&value(&stored)).ok());
        let bound = object
            .status
            .as_ref()
            .and_then(|status| status.database_id.as_ref());
        let id = bound.or(spec.unmanaged.as_ref().map(|unmanaged| &unmanaged.database_id));
        let id: Option<DatabaseId> = match id {
            Some(id) => Some(id.parse().ok()?),
            None => database.as_ref().and_then(recorded_id),
        };
        let local = node.hosted().into_iter().find_map(|hosted| {
            let found = hosted.group.catalog.get(id?).filter(|found| found.holds_name())?;
            Some((reference(&hosted), found.name.clone(), found.id))
        });
        let (source, name, id) = local.or_else(|| {
            let is_meant = |standby: &Standby| {
                standby.target_group == target.group.name && id.is_none_or(|id| id == standby.database_id)
            };
            let standby = node
                .standbys(named.filter(|_| id.is_none()))
                .into_iter()
                .find(is_meant);
            let remote = standby.map(|standby| {
                let (name, namespace) = (standby.source_group.to_string(), None);
                (
                    GroupRef { name, namespace },
                    standby.database,
                    standby.database_id,
                )
            });
            // For a moment of a move or a takeover, no group has the database.
            remote.or_else(|| {
                let status = object.status.as_ref()?;
                Some((
                    status.source.clone()?,
                    status.database.as_ref()?.parse().ok()?,
                    id?,
                ))
            })
        })?;
        Some(PromotionSubject {
            source,
            name,
            id,
            max_staleness: database.and_then(|database| database.spec.failover?.max_staleness),
        })
    }

    /// Starts the promotion, and adds the outcome to `observed`.
    pub(super) async fn promote(
        &self,
        observed: &mut MoveObserved,
        name: &DatabaseName,
        operation: OperationId,
        request: &StartPromotion,
    ) -> Result<(), Error> {
        match self.placement.promote(name, operation, request).await {
            Ok(record) => {
                if let Some(seen) = &mut observed.promotion {
                    seen.records = Seen::Known(vec![record]);
                }
            }
            Err(error) if error.code == Code::MoveRefused => {
                observed.refusal = Some(Obstacle::promotion_refused(&error.to_string()));
            }
            Err(error) => match error.code.kind() {
                Kind::Conflict | Kind::Invalid | Kind::NotFound => {
                    observed.refusal = Some(Obstacle::passing(reason::REFUSED, error.to_string()));
                }
                // The source is still being examined, or its leader has to start the move.
                Kind::Unavailable | Kind::NotLeader | Kind::Retry => {}
                _ => return Err(error),
            },
        }
        Ok(())
    }

    /// Starts the promotion if this node leads its source, but not its target. Returns whether the object is
    /// unfinished.
    pub(super) async fn assist_promotion(&self, target: &Hosted, object: &Object) -> Result<bool, Error> {
        let object: PlacementMove = read(&value(object))?;
        if is_finished(&object) {
            return Ok(false);
        }
        let mut observed = self.observe_promotion(target, object);
        let source = observed
            .promotion
            .as_ref()
            .and_then(|seen| self.hosted_named(&seen.subject.source.name));
        if source.is_some_and(|source| source.group.serves())
            && !target.group.serves()
            && let Some(MoveAction::Promote(name, operation, request)) = plan_move(&observed, &now()).action
        {
            self.promote(&mut observed, &name, operation, &request).await?;
            if let Some(refusal) = observed.refusal {
                tracing::warn!(database = %name, why = refusal.message, "a promotion was refused");
            }
        }
        Ok(true)
    }
}
