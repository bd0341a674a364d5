//! Decides which Database object manages a database when several of them claim it.

use crate::place::{present_group, tenant_of};
use crate::{Origin, Seen, name_in_group};
use orion_api::DatabaseId;
use orion_api::admin::{Database as DatabaseInfo, DatabaseState};
use orion_crds::Database;
use orion_crds::database::EXISTING;
use std::borrow::Borrow;

/// Whether another object manages the same database, or is about to. This matters when this object is being
/// deleted, has no database yet, or adopted it concurrently. Among competing objects the creator wins, then
/// one that names the id, then the oldest. `others` are the objects of the same group, and may include this
/// one.
pub fn is_adopted<All, One>(
    database: &Database,
    actual: &Seen<Option<DatabaseInfo>>,
    others: impl FnOnce() -> All,
) -> bool
where
    All: IntoIterator<Item = One>,
    One: Borrow<Database>,
{
    let is_going = database.metadata.deletion_timestamp.is_some();
    let actual = actual.known().and_then(Option::as_ref);
    let recorded = recorded_id(database);
    // An undropped database returns to its object, unless another one has asked for the undrop or has it
    // already.
    if let Some(actual) = actual.filter(|actual| recorded.is_some_and(|id| actual.former_ids.contains(&id))) {
        let has_it = |other: &Database| recorded_id(other) == Some(actual.id) || is_made_for(actual, other);
        return others().into_iter().any(|other| has_it(other.borrow()));
    }
    let own = match recorded {
        None => actual.map(|actual| actual.id),
        own => own.filter(|_| is_going || database.spec.adopt.is_some()),
    };
    let Some(own) = own else {
        return false;
    };
    let has_created =
        |of: &Database| actual.is_some_and(|actual| actual.id == own && is_made_for(actual, of));
    let names_id = |of: &Database| {
        let requested = of.spec.adopt.as_ref();
        requested.is_some_and(|requested| requested.parse() == Ok(own))
    };
    let rank = |of: &Database| {
        let age = (of.metadata.creation_timestamp.clone(), of.metadata.uid.clone());
        (!has_created(of), !names_id(of), age)
    };
    let is_first = |other: &Database| is_going || rank(other) < rank(database);
    // An object whose adoption will be refused has no claim: it would keep data that is to be deleted.
    let would_take = |other: &Database| {
        let asks = names_id(other) || other.spec.adopt.as_deref() == Some(EXISTING);
        name_in_group(other) == name_in_group(database)
            && (has_created(other) || (asks && other.spec.source.is_none() && may_adopt(other, own)))
    };
    others().into_iter().any(|other| {
        let other = other.borrow();
        let stays = other.metadata.deletion_timestamp.is_none();
        let stands = match (recorded_id(other), recorded) {
            (Some(others), None) => others == own,
            (Some(others), Some(_)) => others == own && is_first(other),
            (None, Some(_)) if !is_going => false,
            (None, _) => would_take(other) && is_first(other),
        };
        stays && other.metadata.uid != database.metadata.uid && stands
    })
}

/// The id in the object's status.
pub fn recorded_id(database: &Database) -> Option<DatabaseId> {
    database.status.as_ref()?.database_id.as_ref()?.parse().ok()
}

/// Whether the object may adopt the database that has its name and this id.
///
/// INVARIANT: an object outside its group's namespace adopts only what was created for its own namespace. The
/// id says that it was created for a tenant, and the name says for which, as a namespace contains no dot.
/// Tested by `a_tenant_adopts_only_what_was_made_for_its_namespace`.
pub(crate) fn may_adopt(database: &Database, id: DatabaseId) -> bool {
    tenant_of(database).is_none() || id.is_for_tenant()
}

/// Whether the object may copy this database.
///
/// INVARIANT: an object outside its group's namespace copies only what it could adopt under that name. Tested
/// by `a_tenant_restores_only_what_was_made_for_its_namespace`. A Database of another namespace, which the
/// reconciler has found to admit this one, passes on only what it could copy itself.
pub(crate) fn may_restore(database: &Database, origin: &Origin) -> bool {
    let Some(tenant) = tenant_of(database) else {
        return true;
    };
    let granting = database
        .spec
        .source
        .as_ref()
        .and_then(|source| source.parent()?.1);
    if granting.is_some() && granting == present_group(database).namespace.as_deref() {
        return true;
    }
    let prefix = origin
        .name
        .as_ref()
        .and_then(|name| name.as_str().split_once('.'));
    let made_for = prefix.map(|(namespace, _)| namespace);
    origin.id.is_for_tenant() && made_for == Some(granting.unwrap_or(tenant))
}

/// Whether `spec.adopt` names this database.
pub(crate) fn asks_for(database: &Database, actual: &DatabaseInfo) -> bool {
    let adopt = database.spec.adopt.as_deref();
    adopt.is_some_and(|requested| requested == EXISTING || requested.parse() == Ok(actual.id))
}

/// Whether an object without a recorded id has created this database, or asks for it and may adopt it. A
/// creation that has not finished does not count: the object must repeat it.
pub fn claims(database: &Database, actual: &DatabaseInfo) -> bool {
    let has_created = is_made_for(actual, database) && actual.state != DatabaseState::Creating;
    has_created || (may_adopt(database, actual.id) && asks_for(database, actual))
}

/// The idempotency key with which an object creates its database.
pub(crate) fn creation_key(database: &Database) -> Option<String> {
    let uid = database.metadata.uid.as_deref()?;
    let prefix = tenant_of(database).map_or("", |_| DatabaseId::TENANT_KEY_PREFIX);
    Some(format!("{prefix}{uid}"))
}

/// Whether this very object created the database, even if its status does not record that.
///
/// Both forms of the key count, because the database may have moved into or out of the object's namespace.
pub fn is_made_for(actual: &DatabaseInfo, database: &Database) -> bool {
    let Some(uid) = database.metadata.uid.as_deref() else {
        return false;
    };
    let keys = ["", DatabaseId::TENANT_KEY_PREFIX].map(|prefix| format!("{prefix}{uid}"));
    keys.iter().any(|key| actual.id.is_of_key(&actual.name, key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::serde_json::{Value, from_value, json};

    const ID: &str = "0d0c1b9e-0000-4000-8000-000000000000";

    /// An object by its uid, made in this order, that stands for a database or for none yet.
    fn object(uid: &str, spec: Value, has: Option<&str>) -> Database {
        let mut object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
            "metadata": {"name": uid, "uid": uid, "creationTimestamp": format!("2026-01-01T00:00:0{uid}Z")},
            "spec": {"groupRef": {"name": "main"}, "name": "app"}
        });
        for (key, value) in spec.as_object().expect("a map") {
            object["spec"][key] = value.clone();
        }
        if let Some(id) = has {
            object["status"] = json!({"databaseId": id});
        }
        from_value(object).expect("a Database")
    }

    fn going(mut object: Database) -> Database {
        object.metadata.deletion_timestamp = object.metadata.creation_timestamp.clone();
        object
    }

    #[test]
    fn a_database_belongs_to_one_object() {
        let adopted = |one: &Database, others: &[&Database]| {
            is_adopted(one, &Seen::Unknown, || {
                others.iter().copied().cloned().collect::<Vec<_>>()
            })
        };
        let (owner, heir) = (
            object("1", json!({}), Some(ID)),
            object("2", json!({"adopt": EXISTING}), None),
        );
        assert!(!adopted(&owner, &[&owner, &heir]), "who stays keeps it");
        let leaves = going(owner.clone());
        assert!(adopted(&leaves, &[&leaves, &heir]), "who waits for it takes it");
        assert!(
            !adopted(&leaves, &[&leaves, &going(heir.clone())]),
            "unless it goes too"
        );
        let other = object("3", json!({"adopt": EXISTING, "name": "other"}), None);
        assert!(!adopted(&leaves, &[&other]), "or waits for another one");
        let by_id = object("4", json!({"adopt": ID}), None);
        assert!(adopted(&leaves, &[&by_id]));
        assert!(adopted(&leaves, &[&object("5", json!({}), Some(ID))]));
    }

    fn actual(id: &str) -> Seen<Option<DatabaseInfo>> {
        let actual = json!({
            "id": id, "name": "app", "state": "active", "group": "main", "epoch": 1, "version": 0,
            "size_bytes": 0, "created_at_ms": 0, "limits": {}
        });
        Seen::Known(Some(from_value(actual).expect("a database")))
    }

    #[test]
    fn the_creator_owns_a_database_before_that_is_recorded() {
        let id = DatabaseId::of_key(&"app".parse().expect("a name"), "2").to_string();
        for creator in [json!({}), json!({"adopt": EXISTING})] {
            let all = [
                object("1", json!({"adopt": EXISTING}), None),
                object("2", creator, None),
            ];
            let wait = [0, 1].map(|one| is_adopted(&all[one], &actual(&id), || &all));
            assert_eq!(wait, [true, false]);
        }
    }

    #[test]
    fn an_undropped_database_returns_to_its_object_unless_another_one_has_asked_for_it() {
        let id = DatabaseId::of_key(&"app".parse().expect("a name"), "2").to_string();
        let mut undropped = actual(&id);
        if let Seen::Known(Some(undropped)) = &mut undropped {
            undropped.former_ids.push(ID.parse().expect("an id"));
        }
        let owner = object("1", json!({}), Some(ID));
        let restorer = object("2", json!({"source": {"restore": {"databaseId": ID}}}), None);
        assert!(!is_adopted(&owner, &undropped, || [&owner]));
        assert!(is_adopted(&owner, &undropped, || [&owner, &restorer]));
        assert!(!is_adopted(&restorer, &undropped, || [&owner, &restorer]));
    }

    #[test]
    fn one_of_two_concurrent_adopters_keeps_the_database() {
        let heir = |uid, has| object(uid, json!({"adopt": EXISTING}), has);
        let all = [heir("1", None), heir("2", Some(ID)), heir("3", Some(ID))];
        let wait = [0, 1, 2].map(|one| is_adopted(&all[one], &actual(ID), || &all));
        assert_eq!(wait, [true, false, true]);
    }

    #[test]
    fn only_one_of_several_candidates_may_adopt_a_database() {
        let actual = actual(ID);
        let heir = |uid, adopt| object(uid, json!({"adopt": adopt}), None);
        let mut all = vec![heir("1", EXISTING), heir("2", ID), heir("3", ID)];
        let wait = |all: &[Database]| [0, 1, 2].map(|one| is_adopted(&all[one], &actual, || all));
        assert_eq!(wait(&all), [true, false, true]);
        all.push(object("4", json!({}), Some(ID)));
        assert_eq!(wait(&all), [true; 3]);
    }
}
