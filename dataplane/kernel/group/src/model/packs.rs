//! A stateright model of the life of packs (`materialize/packs`), with two databases.
//!
//! The source writes packs and collects them, and its archive lags. A takeover may seal that archive at any
//! time, while the source goes on. The adopter then takes the archived state piece by piece, and collects
//! too.

use stateright::{Checker, Model, Property};

const PACKS: usize = 3;

const EXISTS: &str = "each pack exists that a catalog or the archived state names";
const KNOWN: &str = "each pack that exists is in a table that some group will collect";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    UploadBeforeArchived,
    DeleteBeforeArchived,
    UseOfRetiredPack,
    CollectionDuringTakeover,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Record {
    #[default]
    Unused,
    Live,
    Retired,
    Forgotten,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Catalog {
    table: [Record; PACKS],
    /// The pack of each database.
    images: [Option<usize>; 2],
}

impl Catalog {
    fn uses(&self, pack: usize) -> bool {
        self.images.contains(&Some(pack))
    }

    fn knows(&self, pack: usize) -> bool {
        matches!(self.table[pack], Record::Live | Record::Retired)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    source: Catalog,
    archived: Catalog,
    adopter: Catalog,
    uploaded: [bool; PACKS],
    deleted: [bool; PACKS],
    is_sealed: bool,
    /// Whether the adopter has each database, and the table.
    adopted: [bool; 3],
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Record(usize),
    Upload(usize),
    /// A `Materialized` command, which may arrive late.
    Name(usize, usize),
    Archive,
    Collect(usize),
    Seal,
    Adopt(usize),
    CollectAtAdopter(usize),
}

struct Packs(Option<InjectedBug>);

impl Packs {
    fn has(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }
}

/// One step of a collection. A pack is deleted on the evidence of an earlier scan.
fn collect(catalog: &mut Catalog, pack: usize, may_delete: bool, deleted: &mut bool) -> Option<()> {
    catalog.table[pack] = match catalog.table[pack] {
        Record::Live if !catalog.uses(pack) => Record::Retired,
        Record::Retired if may_delete => {
            *deleted = true;
            Record::Forgotten
        }
        _ => return None,
    };
    Some(())
}

impl Model for Packs {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Action>) {
        actions.extend([Action::Archive, Action::Seal]);
        actions.extend((0..3).map(Action::Adopt));
        for pack in 0..PACKS {
            actions.extend(
                [
                    Action::Record,
                    Action::Upload,
                    Action::Collect,
                    Action::CollectAtAdopter,
                ]
                .map(|step| step(pack)),
            );
            actions.extend([Action::Name(0, pack), Action::Name(1, pack)]);
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        let table = state.source.table;
        match action {
            Action::Record(pack) if table[pack] == Record::Unused => next.source.table[pack] = Record::Live,
            Action::Upload(pack) if table[pack] == Record::Live && !state.deleted[pack] => {
                let is_archived = state.archived.table[pack] == Record::Live;
                next.uploaded[pack] = is_archived || self.has(InjectedBug::UploadBeforeArchived);
            }
            Action::Name(database, pack) if state.uploaded[pack] => {
                let is_taken = table[pack] == Record::Live
                    || (table[pack] == Record::Retired && self.has(InjectedBug::UseOfRetiredPack));
                next.source.images[database] = Some(is_taken.then_some(pack)?);
            }
            Action::Archive if !state.is_sealed => next.archived = state.source,
            Action::Collect(pack) => {
                let is_archived = state.archived.table[pack] == Record::Retired;
                let may_delete = is_archived || self.has(InjectedBug::DeleteBeforeArchived);
                collect(&mut next.source, pack, may_delete, &mut next.deleted[pack])?;
            }
            Action::Seal => next.is_sealed = true,
            Action::Adopt(part) if state.is_sealed && !state.adopted[part] => {
                next.adopted[part] = true;
                match next.adopter.images.get_mut(part) {
                    Some(image) => *image = state.archived.images[part],
                    None => next.adopter.table = state.archived.table,
                }
            }
            Action::CollectAtAdopter(pack) => {
                let may_collect =
                    state.adopted == [true; 3] || self.has(InjectedBug::CollectionDuringTakeover);
                may_collect.then(|| collect(&mut next.adopter, pack, true, &mut next.deleted[pack]))??;
            }
            _ => return None,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(EXISTS, |_, state: &State| {
                let is_needed =
                    |pack| state.archived.uses(pack) || (!state.is_sealed && state.source.uses(pack));
                (0..PACKS).all(|pack| !is_needed(pack) || (state.uploaded[pack] && !state.deleted[pack]))
            }),
            Property::always(KNOWN, |_, state: &State| {
                let heir = if state.adopted[2] {
                    state.adopter
                } else {
                    state.archived
                };
                (0..PACKS).all(|pack| !state.uploaded[pack] || state.deleted[pack] || heir.knows(pack))
            }),
            Property::sometimes("the adopter deletes a pack of the source", |_, state: &State| {
                (0..PACKS).any(|pack| {
                    state.uploaded[pack]
                        && state.adopter.table[pack] == Record::Forgotten
                        && state.source.knows(pack)
                })
            }),
        ]
    }
}

#[test]
fn no_needed_pack_is_deleted_and_none_stays() {
    Packs(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
#[ignore = "long"]
fn each_rule_of_packs_is_needed() {
    for (bug, property) in [
        (InjectedBug::UploadBeforeArchived, KNOWN),
        (InjectedBug::DeleteBeforeArchived, EXISTS),
        (InjectedBug::UseOfRetiredPack, EXISTS),
        (InjectedBug::CollectionDuringTakeover, EXISTS),
    ] {
        let checked = Packs(Some(bug)).checker().spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
