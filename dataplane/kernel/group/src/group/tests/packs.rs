//! Tests of the state machine's rules for batches and packed images.

use super::{Member, create};
use crate::group::Pack;
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{self, Batch, Command, Commit, Kind, Materialized, MoveStep, MoveTerms};
use orion_raft::raft::{Applied, Refused};
use orion_storage::base::NewPack;

fn record_pack(member: &mut Member, number: Epoch, retired_at_ms: Option<u64>) {
    let pack = Pack {
        number,
        bytes: 100,
        at_ms: 77,
        retired_at_ms,
    };
    let set = member.catalog.set_pack(number, Some(&pack));
    assert_eq!(member.apply(set), Applied::Done(None));
}

#[tokio::test]
async fn an_image_is_refused_in_a_retired_pack_or_during_a_move() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut member = Member::with_database(dir.path());
    let number = NewPack::default().number();
    for byte in 1..=3 {
        member.commit(&member.body(byte));
    }
    assert_eq!(
        member.apply(Kind::Materialized(member.materialized(1))),
        Applied::Done(None)
    );
    let image = |member: &Member, version| {
        Kind::Materialized(Materialized {
            base: Some(number.0),
            ..member.materialized(version)
        })
    };
    assert_eq!(member.refused(image(&member, 2)), Refused::Object);
    record_pack(&mut member, number, Some(80));
    assert_eq!(member.refused(image(&member, 2)), Refused::Object);
    record_pack(&mut member, number, None);
    assert_eq!(member.apply(image(&member, 2)), Applied::Done(None));
    let database = member.catalog.get(member.id).expect("there");
    assert_eq!(
        database
            .left_base_at_ms
            .load(std::sync::atomic::Ordering::Relaxed),
        77
    );

    // A stale materializer still has the base open.
    assert_eq!(
        member.refused(Kind::Materialized(member.materialized(3))),
        Refused::Version
    );
    let begin = Kind::Move(entry::Move {
        operation: Bytes::from_static(&[1; 16]),
        database: Bytes::copy_from_slice(member.id.as_bytes()),
        at_ms: 1,
        step: Some(MoveStep::Begin(MoveTerms {
            name: "app".to_owned(),
            epoch: 4,
            peer: "other".to_owned(),
            ..MoveTerms::default()
        })),
    });
    assert_eq!(member.apply(begin), Applied::Done(None));
    assert_eq!(member.refused(image(&member, 3)), Refused::Fenced);
}

#[tokio::test]
async fn a_refused_command_affects_no_other_in_its_batch() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut member = Member::with_database(dir.path());
    let commit = Kind::Commit(Commit::link(member.snapshot().chain, &member.body(1)).0);
    let other = Kind::Create(create(DatabaseId::random(), "other", 1));
    let kinds = [commit.clone(), commit, Kind::Batch(Batch::default()), other];
    let commands = kinds.map(|kind| Command { kind: Some(kind) }).into();
    let expected = vec![
        Applied::Done(Some(Version(1))),
        Applied::Refused(Refused::Version),
        Applied::Refused(Refused::Malformed),
        Applied::Done(None),
    ];
    assert_eq!(
        member.apply(Kind::Batch(Batch {
            commands,
            joint_term: None
        })),
        Applied::Each(expected)
    );
}

#[tokio::test]
async fn a_joint_commit_counts_only_in_its_own_term() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut member = Member::with_database(dir.path());
    let commit = Kind::Commit(Commit::link(member.snapshot().chain, &member.body(1)).0);
    let joint = |term| {
        Kind::Batch(Batch {
            commands: vec![Command {
                kind: Some(commit.clone()),
            }],
            joint_term: Some(term),
        })
    };
    assert_eq!(member.refused(joint(2)), Refused::Version);
    assert_eq!(
        member.apply(joint(1)),
        Applied::Each(vec![Applied::Done(Some(Version(1)))])
    );
}
