//! The properties that must hold in every state, and the states that must be reachable so that those
//! properties are not vacuous.

use super::machine::{Applied, Entry};
use super::materializer::Job;
use super::{NEW, OLD, PAGES, Protocol, Scope, State};
use stateright::Property;

/// No commit is lost within an incarnation, the next incarnation starts from a prefix of the commits, and no
/// page of a stale writer is read.
pub(super) const PAGES_ARE_RIGHT: &str = "every page is what the commits made it";
/// The next checkpoint rewrites only the pages that changed since the named one, so it would include such a
/// stale page.
pub(super) const BASES_KEEP_UP: &str = "no page of a base is older than in the checkpoint that is named";
pub(super) const DROPS_LAST: &str = "a database that was dropped is not taken over, nor the other way round";
pub(super) const ONE_SERVES: &str = "the new incarnation does not begin while the old one trusts its lease";

pub(super) fn of(scope: &Scope) -> Vec<Property<Protocol>> {
    let mut properties = vec![
        Property::always(PAGES_ARE_RIGHT, |protocol, state: &State| {
            newest(protocol, state).all(|(_, applied)| {
                (0..PAGES).all(|page| applied.page(&state.store, page) == applied.truth[page])
            })
        }),
        Property::always(BASES_KEEP_UP, |protocol, state: &State| {
            newest(protocol, state).all(|(life, applied)| {
                let named = state.store.pages(applied.checkpoint);
                (0..PAGES).all(|page| state.store.bases[life].head[page] >= named[page])
            })
        }),
        Property::always(DROPS_LAST, |_, state: &State| {
            !state.takeover.is_dropped || state.takeover.seed.is_none()
        }),
        Property::always(ONE_SERVES, |_, state: &State| {
            !state.lease.holds() || state.takeover.seed.is_none()
        }),
    ];
    let mut reaches = |is_in_scope: bool, name, state: fn(&Protocol, &State) -> bool| {
        properties.extend(is_in_scope.then(|| Property::sometimes(name, state)));
    };
    reaches(
        scope.elections[OLD] > 1,
        "a fenced writer has a checkpoint",
        |_, state| {
            let mut nodes = state.groups[OLD].nodes.iter();
            nodes.any(|node| {
                matches!(node.job, Job::Has(_)) && node.writer < Some(state.store.bases[OLD].opened)
            })
        },
    );
    reaches(scope.checkpoints > 1, "two checkpoints are named", |_, state| {
        named(state, OLD) + named(state, NEW) > 1
    });
    reaches(
        scope.attempts > 0,
        "the new incarnation names a checkpoint",
        |_, state| named(state, NEW) > 0,
    );
    reaches(
        scope.attempts > 1,
        "an attempt is still under way then",
        |_, state| named(state, NEW) > 0 && !state.takeover.attempts.is_empty(),
    );
    reaches(scope.drops > 0, "the database is dropped", |_, state| {
        state.takeover.is_dropped
    });
    reaches(scope.is_leased, "the lease holds", |_, state| state.lease.holds());
    properties
}

/// Each incarnation at the end of its log.
fn newest(protocol: &Protocol, state: &State) -> impl Iterator<Item = (usize, Applied)> {
    (OLD..=NEW).map(|life| {
        (
            life,
            Applied::of(protocol, state, life, state.groups[life].log.len()),
        )
    })
}

fn named(state: &State, life: usize) -> usize {
    let log = state.groups[life].log.iter();
    log.filter(|entry| matches!(entry, Entry::Materialized { .. }))
        .count()
}
