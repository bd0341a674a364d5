//! The steps of a move in the state machine, and in its snapshots.

use super::*;
use crate::group::State;
use crate::group::moves::{MoveRecord, Stage};
use crate::group::snapshot_file::ReadSnapshot;
use orion_api::Epoch;
use orion_api::admin::{OperationId, OperationStatus};
use orion_core::entry::{Abort, Endpoint, Fence, MoveStep, MoveTerms, Offer, SetObject};

const DONE: Applied = Applied::Done(None);

fn terms(epoch: u64, peer: &str) -> MoveTerms {
    MoveTerms {
        name: "app".into(),
        epoch,
        peer: peer.into(),
        endpoint: Some(Endpoint {
            url: "http://elsewhere".into(),
            ca: None,
            in_other_root: false,
        }),
        drain_timeout_ms: 5,
        timeout_ms: 6,
        promotion: None,
        copies: false,
    }
}

fn cancel() -> MoveStep {
    MoveStep::Abort(Abort {
        reason: "no".into(),
        is_cancel: true,
        is_epoch_lost: false,
    })
}

fn object(before: u64) -> Kind {
    Kind::SetObject(SetObject {
        kind: "databases".into(),
        name: "app".into(),
        before,
        object: Bytes::from_static(b"{}"),
    })
}

impl Member {
    fn step(&mut self, operation: OperationId, step: MoveStep) -> Applied {
        self.apply(MoveRecord::entry_of(operation, self.id, step))
    }

    fn database(&self) -> Arc<Database> {
        self.catalog.get(self.id).expect("there")
    }

    /// A source with one commit and a manifest object, whose move is fenced.
    fn fenced(dir: &Path) -> (Member, OperationId) {
        let (mut member, operation) = (Member::with_database(dir), OperationId::new_v4());
        member.catalog.secret().set([9; 32]);
        member.commit(&member.body(1));
        assert_eq!(member.apply(object(0)), DONE);
        assert_eq!(member.step(operation, MoveStep::Begin(terms(4, "eu"))), DONE);
        let object = Some("app".into());
        assert_eq!(member.step(operation, MoveStep::Fence(Fence { object })), DONE);
        (member, operation)
    }

    fn flush(&mut self) {
        let snapshot = self.snapshot();
        let materialized = entry::Materialized {
            database: Bytes::copy_from_slice(self.id.as_bytes()),
            epoch: snapshot.epoch.0,
            version: snapshot.version.0,
            checkpoint: Bytes::from_static(&[3; 16]),
            page_count: 3,
            records_expired_ms: 0,
            base: None,
            replaces: None,
        };
        assert_eq!(self.apply(Kind::Materialized(materialized)), DONE);
    }

    fn release(&mut self, operation: OperationId) -> Box<Offer> {
        self.flush();
        assert_eq!(self.step(operation, MoveStep::Release(())), DONE);
        let record = self.catalog.moves.get(operation).expect("recorded");
        Box::new(
            self.catalog
                .offer(record.object.clone(), &self.database(), None)
                .expect("an offer"),
        )
    }

    /// A target that has claimed the database of `source`.
    fn claiming(dir: &Path, source: &Member, operation: OperationId) -> Member {
        let mut target = Member {
            id: source.id,
            // The members share a snapshot file, which only a later index replaces.
            index: source.index,
            ..Member::new(dir)
        };
        assert_eq!(
            target.step(operation, MoveStep::Expect(terms(4, "default"))),
            DONE
        );
        assert_eq!(target.step(operation, MoveStep::Claim(())), DONE);
        target
    }

    /// Installs this member's snapshot in `other`.
    async fn copy_to(&mut self, other: &mut Member) {
        let file = self
            .machine
            .get_snapshot_builder()
            .await
            .captured
            .write()
            .expect("written");
        other
            .machine
            .take_over(&file.meta().expect("read"), file.load().expect("loaded"));
    }
}

#[tokio::test]
async fn a_fenced_database_takes_no_change() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut source, operation) = Member::fenced(dir.path());
    let (fenced, id) = (
        Applied::Refused(Refused::Fenced),
        Bytes::copy_from_slice(source.id.as_bytes()),
    );
    assert_eq!(source.commit(&source.body(2)), fenced);
    assert_eq!(source.apply(Kind::Pages(source.part(1, 0))), fenced);
    let drop = entry::Drop {
        database: id.clone(),
        dropped_at_ms: 1,
    };
    assert_eq!(source.apply(Kind::Drop(drop)), fenced);
    assert_eq!(
        source.apply(Kind::SetTokenKeys(token_keys(source.id, &[1]))),
        fenced
    );
    assert_eq!(source.apply(object(3)), fenced);

    assert_eq!(source.step(operation, cancel()), DONE);
    assert_eq!(source.commit(&source.body(2)), Applied::Done(Some(Version(2))));
    assert_eq!(source.apply(object(3)), DONE);
}

#[tokio::test]
async fn a_release_waits_for_the_last_materialization() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut source, operation) = Member::fenced(dir.path());
    assert_eq!(
        source.step(operation, MoveStep::Release(())),
        Applied::Refused(Refused::Version)
    );
    assert_eq!(source.database().state(), State::Fenced);
    source.release(operation);
    assert_eq!(source.database().state(), State::Released);
}

#[tokio::test]
async fn the_target_goes_on_with_the_base_the_secret_and_the_object_of_the_source() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut source, operation) = Member::fenced(dir.path());
    let offer = source.release(operation);
    let mut target = Member::claiming(dir.path(), &source, operation);
    assert_eq!(
        target.apply(Kind::End(entry::End {})),
        Applied::Refused(Refused::Holds)
    );
    assert_eq!(
        target.step(operation, cancel()),
        Applied::Refused(Refused::MoveStage)
    );
    assert_eq!(target.step(operation, MoveStep::Attach(offer)), DONE);
    assert_eq!(source.step(operation, MoveStep::Complete(())), DONE);

    let database = target.database();
    assert_eq!((database.epoch, database.base_epoch()), (Epoch(5), Epoch(4)));
    assert_eq!(
        database.secret.as_ref().and_then(|secret| secret.bytes()),
        Some([9; 32])
    );
    assert_eq!(database.limits.load().streams, 3);
    assert_eq!(target.snapshot().checkpoint, source.snapshot().checkpoint);
    assert_eq!(
        (
            source.catalog.objects.all().len(),
            target.catalog.objects.all().len()
        ),
        (0, 1)
    );
    assert_eq!(target.commit(&target.body(2)), Applied::Done(Some(Version(2))));
    target.flush();
    assert_eq!(
        target.snapshot().checkpoint.as_ref().map(|at| at.epoch),
        Some(Epoch(4))
    );
    assert!(source.catalog.find("app").is_none() && !source.database().is_dropped());
}

#[tokio::test]
async fn a_cancel_after_the_release_ends_only_with_an_attach() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut source, operation) = Member::fenced(dir.path());
    let offer = source.release(operation);
    let released = source.database();
    assert_eq!(source.step(operation, cancel()), DONE);
    assert_eq!(source.database().state(), State::Released);

    assert_eq!(source.step(operation, MoveStep::Attach(offer)), DONE);
    let record = source.catalog.moves.get(operation).expect("recorded");
    assert_eq!(
        record.describe(&"default".parse().expect("a name")).status,
        OperationStatus::Cancelled
    );
    assert!(released.has_left() && source.database().is_active());
    assert_eq!(source.database().epoch, Epoch(5));
    assert_eq!(
        (source.catalog.served(), source.catalog.objects.all().len()),
        (1, 1)
    );
}

#[tokio::test]
async fn a_database_has_one_move_at_a_time_and_a_drop_ends_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut source = Member::with_database(dir.path());
    let [first, second] = [(); 2].map(|()| OperationId::new_v4());
    assert_eq!(
        source.step(first, MoveStep::Begin(terms(3, "eu"))),
        Applied::Refused(Refused::Epoch)
    );
    assert_eq!(source.step(first, MoveStep::Begin(terms(4, "eu"))), DONE);
    assert_eq!(
        source.step(second, MoveStep::Begin(terms(4, "us"))),
        Applied::Refused(Refused::MoveStage)
    );
    let drop = entry::Drop {
        database: Bytes::copy_from_slice(source.id.as_bytes()),
        dropped_at_ms: 1,
    };
    assert_eq!(source.apply(Kind::Drop(drop)), DONE);
    assert_eq!(
        source.catalog.moves.get(first).map(|record| record.stage),
        Some(Stage::Aborted)
    );
    assert_eq!(
        source.step(first, MoveStep::Fence(Fence::default())),
        Applied::Refused(Refused::MoveStage)
    );
}

#[tokio::test]
async fn only_the_newest_ended_moves_are_kept() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut source = Member::with_database(dir.path());
    let running = OperationId::new_v4();
    let arrival = MoveTerms {
        name: "other".into(),
        ..terms(1, "eu")
    };
    assert_eq!(
        source.apply(MoveRecord::entry_of(
            running,
            DatabaseId::random(),
            MoveStep::Expect(arrival)
        )),
        DONE
    );
    let ended: Vec<_> = (0..20).map(|_| OperationId::new_v4()).collect();
    for operation in &ended {
        assert_eq!(source.step(*operation, MoveStep::Begin(terms(4, "eu"))), DONE);
        assert_eq!(source.step(*operation, cancel()), DONE);
    }
    let kept: Vec<_> = source
        .catalog
        .moves
        .all()
        .iter()
        .map(|record| record.id)
        .collect();
    assert_eq!(kept, [&ended[4..], &[running]].concat());
}

#[tokio::test]
async fn a_snapshot_holds_every_stage_of_a_move() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut source, operation) = Member::fenced(dir.path());
    let mut copy = Member {
        id: source.id,
        ..Member::new(dir.path())
    };
    let mut compare = async |member: &mut Member| {
        member.copy_to(&mut copy).await;
        let facts = |member: &Member| {
            let database = member.database();
            let secret = database.secret.as_ref().and_then(|secret| secret.bytes());
            let place = (
                database.state(),
                database.destination.load_full(),
                member.catalog.served(),
            );
            let base = (
                database.epoch,
                database.base_epoch(),
                member.snapshot().checkpoint.clone(),
            );
            (place, base, secret, member.catalog.moves.all())
        };
        assert_eq!(facts(&copy), facts(member));
    };
    compare(&mut source).await;
    let offer = source.release(operation);
    assert_eq!(source.step(operation, MoveStep::Retry("late".into())), DONE);
    compare(&mut source).await;
    assert_eq!(source.step(operation, MoveStep::Complete(())), DONE);
    compare(&mut source).await;
    // The copy has the database in the epoch before, as a member has that missed a move away and back.
    let mut target = Member::claiming(dir.path(), &source, operation);
    assert_eq!(target.step(operation, MoveStep::Attach(offer)), DONE);
    compare(&mut target).await;
}
