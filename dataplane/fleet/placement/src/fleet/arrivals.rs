//! Tells a group on other servers of the fleet about a move to it.
//!
//! The source writes an announcement into the move's mailbox, and then calls the target. The call needs no
//! token, because the target acts only on what it reads from the store.

use super::{Fleet, PEER_TIMEOUT, no_fleet};
use crate::target::{arrival_of_record, settle_answer};
use crate::{Error, Placement, failed};
use http::{Request, header};
use orion_api::admin::{ArrivalCheck, OperationId, ROOT, Refusal, RefusalReason, StartMove};
use orion_api::{Code, DatabaseId, Epoch, GroupName};
use orion_engine::node::Hosted;
use orion_group::group::moves::MoveRecord;
use orion_session::directory::{Asker, Need};
use orion_web::Body;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::time::timeout;

pub(super) const ROUTE: &str = "/fleet/arrivals";

/// Names the mailbox of a move. Groups of different releases send it to each other, so it is a format.
#[derive(Serialize, Deserialize)]
pub(super) struct Notice {
    database: DatabaseId,
    epoch: Epoch,
    operation: OperationId,
}

/// Has the target record or refuse a move that `source` has begun.
pub(crate) async fn announce(placement: Arc<Placement>, source: Arc<Hosted>, record: Arc<MoveRecord>) {
    let told = async {
        let fleet = placement.fleet().ok_or_else(no_fleet)?;
        let Some(to) = fleet.directory.route_to_group(&record.peer, Need::Known).await? else {
            // The target is outside the fleet, and the client that started the move has notified it.
            return Ok(());
        };
        let mailbox = source.chains.mailbox(record.database, record.epoch, record.id);
        let arrival = arrival_of_record(&placement, &source, &record);
        let announced = mailbox.announce(&(record.peer.clone(), arrival)).await;
        announced.map_err(|why| failed(&source, why))?;
        let notice = Notice {
            database: record.database,
            epoch: record.epoch,
            operation: record.id,
        };
        let request =
            Request::post(format!("{ROOT}{ROUTE}")).header(header::CONTENT_TYPE, "application/json");
        let request = request.body(Body::from(serde_json::to_vec(&notice).unwrap_or_default()));
        let request = request.map_err(|why| Error::new(Code::Internal, why.to_string()))?;
        fleet.call::<()>(&to, request).await
    };
    settle_answer(&placement, &source, &record, told.await).await;
}

impl Placement {
    /// Records the move that a notice names.
    pub(super) async fn hear(&self, notice: Notice) -> Result<(), Error> {
        let directory = &self.fleet().ok_or_else(no_fleet)?.directory;
        let mailbox = (self.node.home.chains).mailbox(notice.database, notice.epoch, notice.operation);
        let announced = directory.limited(Asker::Unknown, mailbox.announcement()).await?;
        let Some((target, arrival)) = announced else {
            directory.charge(Asker::Unknown);
            return Err(Error::new(Code::NotFound, "no such move was announced"));
        };
        self.expect(&target, notice.operation, &arrival).await.map(drop)
    }

    /// Adds the target's URL to a move within the fleet that has none.
    pub(crate) async fn with_fleet_url(&self, request: &StartMove) -> Result<StartMove, Error> {
        let mut request = request.clone();
        if let Some(fleet) = self.fleet().filter(|_| request.target_url.is_none())
            && let Some(to) = (fleet
                .directory
                .route_to_group(&request.target_group, Need::Recent)
                .await?)
                .filter(|to| to.group == request.target_group)
        {
            (request.target_url, request.target_ca) = (Some(to.url), to.ca);
        }
        Ok(request)
    }
}

impl Fleet {
    /// Why a group on other servers cannot take a database, as far as its report shows. `None` if it is not
    /// in the fleet. The group checks again when it hears of the move.
    pub(crate) async fn check_arrival(&self, target: &GroupName) -> Result<Option<ArrivalCheck>, Error> {
        let report = match timeout(PEER_TIMEOUT, self.reports.get(target)).await {
            Ok(Ok(report)) => report,
            // The last report that was read must do.
            _ => {
                let groups = self.groups(self.settings.interval).await?;
                groups.into_iter().find(|group| group.name == *target)
            }
        };
        Ok(report.map(|group| {
            let reason = match group.closed {
                Some(_) => RefusalReason::NotSchedulable,
                None => RefusalReason::NoRoom,
            };
            let refusal = |why| Refusal::new(reason, format!("group \"{target}\" takes no database: {why}"));
            ArrivalCheck {
                refusals: Vec::from_iter(group.refusal().map(refusal)),
                copies: false,
                format_level: group.format_level,
                durability: group.durability,
            }
        }))
    }
}
