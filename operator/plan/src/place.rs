//! Where a database is, and what it is called there.
//!
//! `status.group` is the location, and `status.handledGroupRef` is the last `spec.groupRef` that was carried
//! out. The two differ after a PlacementMove or a drain.

use orion_api::admin::Database as DatabaseInfo;
use orion_crds::Database;
use orion_crds::database::Placement;
use orion_crds::reference::GroupRef;

/// A reference with its namespace filled in from the object that holds it.
pub fn qualified(group: &GroupRef, namespace: Option<&str>) -> GroupRef {
    GroupRef {
        name: group.name.clone(),
        namespace: group.namespace.as_deref().or(namespace).map(str::to_owned),
    }
}

/// The group that the spec names, with its namespace filled in. With `spec.fleet` it is the group in the
/// status, and has an empty name until one is chosen.
pub fn group_of(database: &Database) -> GroupRef {
    let chosen = database.status.as_ref().and_then(|status| status.group.as_ref());
    let unchosen = GroupRef {
        name: String::new(),
        namespace: database
            .spec
            .fleet
            .as_ref()
            .and_then(|fleet| fleet.namespace.clone()),
    };
    let named = database.spec.group_ref.as_ref().or(chosen).unwrap_or(&unchosen);
    qualified(named, database.metadata.namespace.as_deref())
}

/// The group that holds the database, as far as the status knows. It is the spec's group only until the
/// database exists: to create it again elsewhere would put an empty database under the name of a full one.
pub fn present_group(database: &Database) -> GroupRef {
    let located = database.status.as_ref().and_then(|status| {
        let handled = status.handled_group_ref.as_ref()?;
        Some(status.group.as_ref().unwrap_or(handled).clone())
    });
    located.unwrap_or_else(|| group_of(database))
}

/// Whether the spec asks for a move: `groupRef` has changed, or `placement` is Enforce.
pub fn wants_move(database: &Database) -> bool {
    let Some(status) = &database.status else {
        return false;
    };
    let named = group_of(database);
    // `movingTo` covers a `groupRef` that was changed and then changed back during the move.
    let has_changed = status.handled_group_ref.as_ref() != Some(&named) || status.moving_to.is_some();
    present_group(database) != named && (has_changed || database.spec.placement == Placement::Enforce)
}

/// The object with a status that says that `made` is its database and is in `group`. `handled` is the
/// `spec.groupRef` that counts as carried out if the status was lost.
pub fn relocated(database: &Database, group: GroupRef, actual: &DatabaseInfo, handled: GroupRef) -> Database {
    let mut database = database.clone();
    let status = database.status.get_or_insert_default();
    status.database_id = Some(actual.id.to_string());
    status.database_name = Some(actual.name.to_string());
    status.group = Some(group);
    status.handled_group_ref.get_or_insert(handled);
    database
}

/// The name of a database in its group. It is fixed at creation. A database that is created from another
/// namespace has that namespace in its name, so that no two objects claim one name.
///
/// INVARIANT: a status cannot point the object at an arbitrary name, and names no database without its id.
/// Tested by `a_status_names_only_a_database_that_the_spec_could_have`.
pub fn name_in_group(database: &Database) -> String {
    let status = database
        .status
        .as_ref()
        .filter(|status| status.database_id.is_some());
    let recorded = status.and_then(|status| status.database_name.as_ref());
    if let Some(name) = recorded.filter(|name| possible_names(database).contains(name)) {
        return name.clone();
    }
    match tenant_of(database) {
        Some(namespace) => format!("{namespace}.{}", short_name(database)),
        None => short_name(database).to_owned(),
    }
}

/// The names that the object's database can have, whichever group it was created in.
pub fn possible_names(database: &Database) -> [String; 2] {
    let namespace = database.metadata.namespace.as_deref().unwrap_or_default();
    let name = short_name(database);
    [name.to_owned(), format!("{namespace}.{name}")]
}

fn short_name(database: &Database) -> &str {
    let own = database.metadata.name.as_deref().unwrap_or_default();
    database.spec.name.as_deref().unwrap_or(own)
}

/// The namespace of a database, if it is not that of its group.
pub(crate) fn tenant_of(database: &Database) -> Option<&str> {
    let namespace = database.metadata.namespace.as_deref().unwrap_or_default();
    (present_group(database).namespace? != namespace).then_some(namespace)
}
