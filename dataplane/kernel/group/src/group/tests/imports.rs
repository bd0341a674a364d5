//! Tests that the marker of an import decides whether its entry creates a database.

use super::{Member, PAGE, create};
use crate::group::ImportMarker;
use orion_api::Version;
use orion_core::entry::{Import, Kind};
use orion_raft::raft::{Applied, Refused};

/// Stores a marker over the present one, and returns it as the catalog has it.
fn mark(member: &mut Member, is_abandoned: bool) -> ImportMarker {
    let marker = ImportMarker {
        database: member.id,
        name: "app".parse().expect("a name"),
        is_abandoned,
        version: member
            .catalog
            .import_marker(member.id)
            .map_or(0, |marker| marker.version),
        rebuilds: None,
    };
    assert!(matches!(member.apply(marker.stored()), Applied::Done(_)));
    member.catalog.import_marker(member.id).expect("stored")
}

fn import(member: &mut Member, marker: u64) -> Applied {
    member.apply(Kind::Import(Box::new(Import {
        commit: None,
        create: create(member.id, "app", 1),
        marker,
        checkpoint: vec![7; 16].into(),
        page_count: 3,
        page_size: PAGE as u32,
        policy: None,
        token_keys: None,
    })))
}

#[tokio::test]
async fn an_import_creates_its_database_and_removes_its_marker() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut member = Member::new(dir.path());
    let marker = mark(&mut member, false);
    assert_eq!(import(&mut member, marker.version), Applied::Done(None));
    assert_eq!(member.snapshot().version, Version(1));
    assert!(member.catalog.import_markers().is_empty());
}

#[tokio::test]
async fn an_abandoned_import_creates_no_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut member = Member::new(dir.path());
    assert_eq!(import(&mut member, 0), Applied::Refused(Refused::Object));
    let (running, abandoned) = (mark(&mut member, false), mark(&mut member, true));
    for marker in [running, abandoned] {
        assert_eq!(
            import(&mut member, marker.version),
            Applied::Refused(Refused::Object)
        );
    }
    let empty = Kind::Create(create(member.id, "app", 1));
    assert_eq!(member.apply(empty), Applied::Refused(Refused::Taken));
    assert!(member.catalog.get(member.id).is_none());
}
