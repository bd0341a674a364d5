//! Requests to the two groups of a move, shared by PlacementMoves, Databases and drains.

use super::clients::Transport;
use super::home::{admits_namespace, has_quorum, node_of};
use super::locate::shares_store;
use super::{Error, Shared, secrets};
use crate::cache::{ObjectKey, key_of_group};
use crate::plan::{Obstacle, Seen, TargetSeen, name_in_group, present_group};
use crate::render::{Protocol, group_url};
use orion_api::admin::{CancelOperation, CopyOptions, Operation, OperationId, StartMove};
use orion_api::client::{Client, Error as NodeError, Started};
use orion_api::{Code, DatabaseName, Kind};
use orion_crds::Database;
use orion_crds::placement_move::reason;
use orion_crds::reference::GroupRef;

/// A client of one of the group's ready nodes. None if the group or such a node does not exist.
pub(super) async fn client_of(shared: &Shared, group: &GroupRef) -> Result<Option<Client>, Error> {
    Ok(connect(shared, group).await?.map(|(client, _)| client))
}

/// Like [`client_of`], but None also if the group's status says that it has no quorum. The pods of a lost
/// machine count as ready for a while, and requests to them only time out.
pub(super) async fn serving(shared: &Shared, group: &GroupRef) -> Result<Option<Client>, Error> {
    match shared.caches.groups.get(&key_of_group(group)) {
        Some(object) if has_quorum(&object) => client_of(shared, group).await,
        _ => Ok(None),
    }
}

pub(super) async fn connect(shared: &Shared, group: &GroupRef) -> Result<Option<(Client, Transport)>, Error> {
    let group_key = key_of_group(group);
    let Some(object) = shared.caches.groups.get(&group_key) else {
        return Ok(None);
    };
    let key = match secrets::key_of(shared, &object).await {
        // The group's own status reports its damaged Secret.
        Err(Error::Keys(_)) => return Ok(None),
        key => key?,
    };
    let transport = secrets::transport(shared, &object).await?;
    let client = node_of(shared, &group_key, (key.as_ref(), &transport))?;
    Ok(client.map(|client| (client, transport)))
}

/// How the pods of a group in another object-store root reach `source`.
pub(super) async fn copy_options(shared: &Shared, source: &GroupRef) -> Result<CopyOptions, Error> {
    let key = key_of_group(source);
    let transport = match shared.caches.groups.get(&key) {
        Some(object) => secrets::transport(shared, &object).await?,
        None => Transport::Unknown,
    };
    Ok(CopyOptions {
        source_url: Some(group_url((&key.name, &key.namespace), transport.authority())),
        source_ca: transport.authority().map(str::to_owned),
        bandwidth: None,
    })
}

/// Refuses to copy a database into another root under a name that belongs to a third namespace.
///
/// INVARIANT: a namespace that runs its own group cannot take the name `<namespace>.<name>` of another tenant
/// in a shared group. Tested by `a_copy_cannot_take_a_name_of_another_namespace`.
pub(super) fn check_name(
    shared: &Shared,
    name: &DatabaseName,
    (source, target): (&GroupRef, &GroupRef),
) -> Result<(), Obstacle> {
    let Some((prefix, _)) = name.as_str().split_once('.') else {
        return Ok(());
    };
    let is_claimed = || {
        let claims = |key: &ObjectKey, database: &Database| {
            key.namespace == prefix
                && present_group(database) == *source
                && name_in_group(database) == name.as_str()
        };
        !shared.caches.databases.all(claims).is_empty()
    };
    if source.namespace == target.namespace
        || source.namespace.as_deref() == Some(prefix)
        || shares_store(shared, source, target)
        || is_claimed()
    {
        return Ok(());
    }
    let message = format!(
        "in the root of {}, the name {name} is reserved for a Database of the namespace {prefix}",
        target.name
    );
    Err(Obstacle::passing(reason::NAMESPACE_REFUSED, message))
}

/// Checks that `target` serves every protocol that the applications of `source` may use.
pub(super) fn check_protocols(shared: &Shared, source: &GroupRef, target: &GroupRef) -> Result<(), Obstacle> {
    let [Some(from), Some(to)] = [source, target].map(|group| shared.caches.groups.get(&key_of_group(group)))
    else {
        return Ok(());
    };
    let missing: Vec<&str> = Protocol::enabled(from.spec.protocols)
        .filter(|needed| !Protocol::enabled(to.spec.protocols).any(|served| served == *needed))
        .map(Protocol::name)
        .collect();
    let [own, other] = [&from, &to].map(|group| group.spec.protocols.unwrap_or_default());
    let is_alike = !own.postgres
        || own.postgres_dialect.unwrap_or_default() == other.postgres_dialect.unwrap_or_default();
    let (source, target) = (&source.name, &target.name);
    let message = match missing.join(" and ").as_str() {
        "" if is_alike => return Ok(()),
        "" => format!(
            "the SQL of applications would change its meaning; give {target} the spec.protocols.postgresDialect of {source}"
        ),
        missing => format!(
            "{target} does not serve all protocols of {source}; turn on {missing} in spec.protocols of {target}"
        ),
    };
    Err(Obstacle::passing(reason::PROTOCOL_MISSING, message))
}

/// What the object of `target` says about a database of `namespace`.
pub(super) async fn see_target(
    shared: &Shared,
    target: &GroupRef,
    namespace: &str,
) -> Result<TargetSeen, Error> {
    let Some(group) = shared.caches.groups.get(&key_of_group(target)) else {
        return Ok(TargetSeen::Missing);
    };
    Ok(match admits_namespace(shared, &group, namespace).await? {
        false => TargetSeen::Refuses,
        true if group.metadata.deletion_timestamp.is_some() => TargetSeen::Deleting,
        true if group.spec.drain => TargetSeen::Draining,
        true if !group.spec.schedulable => TargetSeen::Unschedulable,
        true if !has_quorum(&group) => TargetSeen::NotReady,
        true => TargetSeen::Open,
    })
}

/// One move, as its source and its target know it.
#[derive(Clone, Copy)]
pub(super) struct Move<'a> {
    pub(super) shared: &'a Shared,
    pub(super) name: &'a DatabaseName,
    pub(super) operation: OperationId,
}

impl Move<'_> {
    /// Starts the move. The inner error says why it has not started; if a reply was lost, it may have.
    pub(super) async fn start(
        self,
        (source, source_group): (&Client, &GroupRef),
        target: &GroupRef,
        request: StartMove,
    ) -> Result<Result<Operation, Obstacle>, Error> {
        let checked = check_name(self.shared, self.name, (source_group, target))
            .and_then(|()| check_protocols(self.shared, source_group, target));
        if let Err(obstacle) = checked {
            return Ok(Err(obstacle));
        }
        let Some((client, transport)) = connect(self.shared, target).await? else {
            return Ok(Err(Obstacle::unanswered(&target.name)));
        };
        let key = key_of_group(target);
        let request = StartMove {
            target_url: Some(group_url((&key.name, &key.namespace), transport.authority())),
            target_ca: transport.authority().map(str::to_owned),
            copy: CopyOptions {
                bandwidth: request.copy.bandwidth,
                ..copy_options(self.shared, source_group).await?
            },
            ..request
        };
        self.shared.writes.next()?;
        Ok(
            match source
                .start_move(Some(&client), self.name, self.operation, &request)
                .await
            {
                Ok(Started::Recorded(operation)) => Ok(*operation),
                Ok(Started::Refused(refusals)) => Err(Obstacle::refused(&refusals)),
                Err(error) => Err(obstacle_of(&error)),
            },
        )
    }

    /// Cancels the move at a group. Returns the group's record, or None if the group has none or will not
    /// cancel the move any more.
    pub(super) async fn cancel(self, group: &Client, why: &str) -> Result<Option<Operation>, Error> {
        let request = CancelOperation {
            reason: Some(why.to_owned()),
        };
        self.shared.writes.next()?;
        match group.cancel_operation(self.name, self.operation, &request).await {
            Err(error) if matches!(error.kind(), Kind::NotFound | Kind::Conflict) => Ok(None),
            answer => Ok(Some(answer?)),
        }
    }

    /// Frees the room that the target may have reserved for a move that the source never started. A failure
    /// is only logged, because the reservation also ends with the move's timeout.
    pub(super) async fn withdraw(self, target: &GroupRef) -> Result<(), Error> {
        let Some(client) = client_of(self.shared, target).await? else {
            return Ok(());
        };
        match self.cancel(&client, "the source did not start the move").await {
            Err(Error::Node(error)) => {
                tracing::info!(%error, operation = %self.operation, "the target's record was not cancelled");
                Ok(())
            }
            answer => answer.map(drop),
        }
    }
}

/// The records that a group keeps of a database's moves.
pub(super) async fn operations(group: &Client, name: &DatabaseName) -> Seen<Vec<Operation>> {
    match group.list_operations(name).await {
        Ok(list) => Seen::Known(list.operations),
        // Also a release without moves, which `Move::start` then reports.
        Err(error) if error.kind() == Kind::NotFound => Seen::Known(Vec::new()),
        Err(error) => {
            tracing::info!(%error, %name, "the moves of a database could not be listed");
            Seen::Unknown
        }
    }
}

/// Errors that pass get a fixed message, because every change of a status causes another reconcile.
fn obstacle_of(error: &NodeError) -> Obstacle {
    match (error.code(), error.kind()) {
        (Some(Code::NotFound), _) => Obstacle::passing(
            reason::FORMAT_PENDING,
            "the source group runs a release without moves; upgrade it",
        ),
        (Some(Code::FormatPending), _) => Obstacle::passing(reason::FORMAT_PENDING, error.to_string()),
        (_, Kind::Conflict | Kind::Invalid | Kind::Forbidden | Kind::Quota | Kind::NotFound) => {
            Obstacle::passing(reason::REFUSED, error.to_string())
        }
        _ => {
            tracing::info!(%error, "a move could not be started");
            let message = "the source or the target does not answer, or cannot reach the object store";
            Obstacle::passing(reason::GROUP_NOT_READY, message)
        }
    }
}
