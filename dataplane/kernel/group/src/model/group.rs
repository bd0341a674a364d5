//! Models one incarnation of the group: two nodes and their log.
//!
//! Raft is modelled by its guarantees. Proposals of the newest term's leader are appended to one log, and all
//! other proposals are lost. A new leader applies everything before it serves. As the worst case, a deposed
//! node or a replaced incarnation keeps running forever without noticing.

use super::machine::{Applied, Entry};
use super::materializer::{self, Job};
use super::store::epoch_of;
use super::{Action, NEW, OLD, PAGES, Protocol, State, spend};

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) log: Vec<Entry>,
    term: u8,
    pub(super) nodes: [Node; 2],
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Node {
    /// The term in which it thinks it leads.
    leads: Option<u8>,
    /// Position of that term's first entry.
    since: usize,
    /// The number of applied entries.
    pub(super) applied: usize,
    /// Its position in the sequence of writers that opened the base.
    pub(super) writer: Option<u8>,
    pub(super) job: Job,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Member {
    pub(super) life: usize,
    pub(super) node: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Step {
    Elect,
    Crash,
    /// Applies the whole log. Earlier states cover the partially applied cases.
    Apply,
    /// Of this page, on top of what it has applied.
    Commit(usize),
    /// The next step of its materialization.
    Materialize,
}

impl Group {
    /// What a quorum would say.
    pub(super) fn is_led_by(&self, node: usize) -> bool {
        self.nodes[node].leads == Some(self.term)
    }
}

pub(super) fn actions(state: &State, actions: &mut Vec<Action>) {
    let newest = if state.takeover.seed.is_some() { NEW } else { OLD };
    // Which page is which makes no difference before the first commit.
    let mut entries = state.groups.iter().flat_map(|group| &group.log);
    let pages = if entries.all(|entry| *entry == Entry::Blank) {
        1
    } else {
        PAGES
    };
    for (life, group) in state.groups[..=newest].iter().enumerate() {
        for (number, node) in group.nodes.iter().enumerate() {
            let mut offer = |step, can: bool| {
                actions.extend(can.then_some(Action::Node(Member { life, node: number }, step)));
            };
            let (leads, serves) = (group.is_led_by(number), node.applied > node.since);
            offer(Step::Elect, !leads && state.left.elections[life] > 0);
            offer(Step::Crash, node.writer.is_some() && state.left.crashes > 0);
            offer(
                Step::Apply,
                node.leads.is_some() && node.applied < group.log.len(),
            );
            for page in 0..pages {
                offer(Step::Commit(page), leads && serves && state.left.commits > 0);
            }
            offer(Step::Materialize, serves || node.job != Job::Idle);
        }
    }
}

pub(super) fn step(protocol: &Protocol, state: &mut State, member: Member, step: Step) -> Option<()> {
    let Member { life, node } = member;
    let group = &mut state.groups[life];
    match step {
        Step::Elect => {
            spend(&mut state.left.elections[life])?;
            group.term += 1;
            group.nodes[node].leads = Some(group.term);
            group.nodes[node].since = group.log.len();
            group.log.push(Entry::Blank);
        }
        Step::Crash => {
            spend(&mut state.left.crashes)?;
            group.nodes[node] = Node::default();
        }
        Step::Apply => group.nodes[node].applied = group.log.len(),
        Step::Commit(page) => {
            spend(&mut state.left.commits)?;
            let entries = group.nodes[node].applied;
            let applied = Applied::of(protocol, state, life, entries);
            state.groups[life].log.push(Entry::Commit {
                epoch: epoch_of(life),
                base: applied.version,
                page,
                content: applied.page(&state.store, page) + 1,
            });
        }
        Step::Materialize => materializer::step(protocol, state, member)?,
    }
    // Which node is which makes no difference.
    state.groups[life].nodes.sort();
    Some(())
}
