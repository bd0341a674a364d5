//! Models automatic failover between roots (`pair` in `orion-placement`): a source, its standby and a witness.
//!
//! Every message may be delayed for any time or lost, which covers every partition of the three places, in
//! either direction, and the loss of any of them. Each side uses its own clock, and the standby's may run
//! faster. The group on each side is one process here, because its log orders its steps. A change of the
//! standby's leader forgets what it has watched.

use stateright::{Checker, Model, Property};

/// For how many ticks the source trusts a renewal. The standby's wait lasts at least as long, however fast
/// its clock runs.
const TRUSTED: u8 = 2;

/// The writes that the source commits.
const WRITES: u8 = 2;

const ONE_SERVES: &str = "two groups never acknowledge writes";
const NONE_LOST: &str = "the successor has every write that was acknowledged at standby durability";
const HANDOVER_IS_WHOLE: &str = "a handover loses no acknowledged write";

/// A rule that is broken on purpose, to show that the properties detect it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum InjectedBug {
    LeaseWithoutDrift,
    LeaseFromTheAnswer,
    PromiseAfterTheRecord,
    PromiseNotAwaited,
    NewLeaderDoesNotWait,
    UnconditionalClaim,
    UnconditionalRenewal,
    AcknowledgedWhenSent,
    HandoverWithoutYield,
    EndWithoutConsent,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Source {
    #[default]
    Serving,
    Yielding,
    /// It asks to end automatic failover, and then serves without a lease.
    Ending,
    Free,
    Replaced,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
enum Standby {
    #[default]
    Following,
    /// It has logged the end of automatic failover.
    Released,
    /// It has logged a takeover.
    Taking,
    Claimed,
    Serving,
}

/// A message. `left` is for how many more ticks a lease that it renews would be trusted.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Message {
    left: u8,
    /// The source's phase and version when it sent the message, or the one that this answers.
    phase: Source,
    version: u8,
    is_answer: bool,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    source: Source,
    lease: u8,
    /// The versions that the source has committed, has acknowledged at each level, and knows to be confirmed.
    committed: u8,
    acknowledged: u8,
    acknowledged_durably: u8,
    confirmed: u8,
    to_witness: Option<Message>,
    to_standby: Option<Message>,
    is_claimed: bool,
    is_off: bool,
    standby: Standby,
    logged: u8,
    /// The ticks until the standby's last promise, and the renewal that it has seen, have expired for it.
    promised: u8,
    watched: Option<u8>,
    /// The witness's object has changed since the standby read it.
    is_outdated: bool,
    is_handed_over: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Tick,
    Commit,
    Acknowledge,
    Become(Source),
    Renew,
    Store,
    HearWitness,
    LoseRenewal,
    Reply,
    Log,
    HearStandby,
    LoseReply,
    Watch,
    Elect,
    Record,
    Claim,
    GiveUp,
    Promote,
}

struct Pair(Option<InjectedBug>);

impl Pair {
    fn makes(&self, bug: InjectedBug) -> bool {
        self.0 == Some(bug)
    }

    fn message(&self, state: &State) -> Option<Message> {
        Some(Message {
            left: TRUSTED + u8::from(self.makes(InjectedBug::LeaseWithoutDrift)),
            phase: state.source,
            version: state.committed,
            is_answer: false,
        })
    }

    /// The source hears that the witness or the standby has accepted a message.
    fn renew(&self, state: &mut State, answer: Message) {
        if answer.phase == state.source {
            let left = if self.makes(InjectedBug::LeaseFromTheAnswer) {
                TRUSTED
            } else {
                answer.left
            };
            state.lease = state.lease.max(left);
            if state.source == Source::Ending {
                state.source = Source::Free;
            }
        }
    }

    fn source_step(&self, state: &mut State, step: Step) -> Option<()> {
        match step {
            Step::Commit if state.committed < WRITES && state.source != Source::Replaced => {
                state.committed += 1
            }
            Step::Acknowledge if state.source_serves() => {
                state.acknowledged = state.committed;
                state.acknowledged_durably = state.confirmed;
            }
            Step::Become(phase) => {
                let may = match (state.source, phase) {
                    (Source::Serving, Source::Yielding | Source::Ending) => true,
                    (Source::Ending, Source::Free) => self.makes(InjectedBug::EndWithoutConsent),
                    // The session is held during this change, and its next reply has the new terms.
                    (Source::Yielding, Source::Serving) => state.to_standby.or(state.to_witness).is_none(),
                    _ => false,
                };
                may.then_some(())?;
                (state.source, state.lease) = (phase, 0);
            }
            Step::Renew if state.to_witness.is_none() && state.source != Source::Free => {
                state.to_witness = self.message(state)
            }
            Step::HearWitness => {
                let answer = state.to_witness.take().filter(|it| it.is_answer)?;
                self.renew(state, answer);
            }
            Step::Reply if state.to_standby.is_none() => {
                state.to_standby = self.message(state);
                if self.makes(InjectedBug::AcknowledgedWhenSent) {
                    state.confirmed = state.committed;
                }
            }
            Step::HearStandby => {
                let answer = state.to_standby.take().filter(|it| it.is_answer)?;
                state.confirmed = answer.version;
                self.renew(state, answer);
                let has_yielded =
                    answer.phase == Source::Yielding || self.makes(InjectedBug::HandoverWithoutYield);
                if has_yielded && state.source == Source::Yielding {
                    state.source = Source::Replaced;
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn standby_step(&self, state: &mut State, step: Step) -> Option<()> {
        match (step, state.standby) {
            (Step::Log, standby) => {
                let message = state.to_standby.filter(|it| !it.is_answer)?;
                match standby {
                    Standby::Following | Standby::Released => state.logged = message.version,
                    _ if self.makes(InjectedBug::PromiseAfterTheRecord) => {}
                    _ => return None,
                }
                state.to_standby = Some(Message {
                    is_answer: true,
                    ..message
                });
                state.promised = TRUSTED;
                match (message.phase, standby) {
                    (Source::Ending, Standby::Following) => state.standby = Standby::Released,
                    (Source::Replaced, Standby::Following) => {
                        state.is_handed_over = true;
                        state.standby = Standby::Claimed;
                    }
                    _ => {}
                }
            }
            (Step::Watch, _) if state.watched.is_none() || state.is_outdated => {
                (state.watched, state.is_outdated) = (Some(TRUSTED), false);
            }
            (Step::Elect, _) if self.makes(InjectedBug::NewLeaderDoesNotWait) => state.promised = 0,
            (Step::Elect, _) => (state.watched, state.promised) = (None, TRUSTED),
            // An administrator may start a takeover at any time.
            (Step::Record, Standby::Following) => state.standby = Standby::Taking,
            (Step::GiveUp, Standby::Taking) => state.standby = Standby::Following,
            (Step::Claim, Standby::Taking) => {
                let has_expired = state.watched == Some(0)
                    && (state.promised == 0 || self.makes(InjectedBug::PromiseNotAwaited));
                let is_current = !state.is_outdated || self.makes(InjectedBug::UnconditionalClaim);
                (has_expired && is_current && !state.is_off).then_some(())?;
                (state.is_claimed, state.standby) = (true, Standby::Claimed);
            }
            (Step::Promote, Standby::Claimed) => state.standby = Standby::Serving,
            _ => return None,
        }
        Some(())
    }
}

impl State {
    fn source_serves(&self) -> bool {
        match self.source {
            Source::Serving | Source::Ending => self.lease > 0,
            Source::Free => true,
            Source::Yielding | Source::Replaced => false,
        }
    }
}

impl Model for Pair {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State::default()]
    }

    fn actions(&self, _: &State, actions: &mut Vec<Step>) {
        use Step::*;
        actions.extend([
            Tick,
            Commit,
            Acknowledge,
            Renew,
            Store,
            HearWitness,
            LoseRenewal,
            Reply,
            Log,
        ]);
        actions.extend([
            HearStandby,
            LoseReply,
            Watch,
            Elect,
            Record,
            Claim,
            GiveUp,
            Promote,
        ]);
        actions.extend([Source::Serving, Source::Yielding, Source::Ending, Source::Free].map(Become));
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut next = state.clone();
        match step {
            Step::Tick => {
                let messages = [&mut next.to_witness, &mut next.to_standby].into_iter().flatten();
                let timers = messages.map(|it| &mut it.left).chain(&mut next.watched);
                for left in timers.chain([&mut next.lease, &mut next.promised]) {
                    *left = left.saturating_sub(1);
                }
            }
            Step::LoseRenewal => next.to_witness = None,
            Step::LoseReply => next.to_standby = None,
            Step::Store => {
                let message = next.to_witness.as_mut().filter(|it| !it.is_answer)?;
                (!next.is_claimed || self.makes(InjectedBug::UnconditionalRenewal)).then_some(())?;
                (message.is_answer, next.is_outdated) = (true, true);
                next.is_off = message.phase == Source::Ending;
            }
            _ => self.source_step(&mut next, step).or_else(|| {
                next = state.clone();
                self.standby_step(&mut next, step)
            })?,
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Pair>> {
        vec![
            Property::always(ONE_SERVES, |_, state: &State| {
                !(state.standby == Standby::Serving && state.source_serves())
            }),
            Property::always(NONE_LOST, |_, state: &State| {
                state.standby != Standby::Serving || state.logged >= state.acknowledged_durably
            }),
            // The standby knows of the writes up to the reply that it confirmed before the source stopped.
            Property::always(HANDOVER_IS_WHOLE, |_, state: &State| {
                state.source != Source::Replaced || state.logged >= state.acknowledged
            }),
            Property::sometimes(
                "the standby takes over and lacks a write at quorum durability",
                |_, state: &State| state.standby == Standby::Serving && state.logged < state.acknowledged,
            ),
            Property::sometimes("a handover completes without the witness", |_, state: &State| {
                state.standby == Standby::Serving
                    && state.is_handed_over
                    && !state.is_claimed
                    && state.acknowledged > 0
            }),
            Property::sometimes("the source serves by promises alone", |_, state: &State| {
                state.source == Source::Serving
                    && state.lease > 0
                    && state.watched == Some(0)
                    && !state.is_outdated
            }),
            Property::sometimes("the source serves by the witness alone", |_, state: &State| {
                state.source == Source::Serving && state.lease > 0 && state.promised == 0
            }),
        ]
    }
}

#[test]
fn a_source_and_its_standby_never_serve_together_under_any_partition() {
    Pair(None).checker().spawn_bfs().join().assert_properties();
}

#[test]
#[ignore = "long"]
fn each_rule_of_the_witnessed_lease_is_needed() {
    for (bug, property) in [
        (InjectedBug::LeaseWithoutDrift, ONE_SERVES),
        (InjectedBug::LeaseFromTheAnswer, ONE_SERVES),
        (InjectedBug::PromiseAfterTheRecord, ONE_SERVES),
        (InjectedBug::PromiseNotAwaited, ONE_SERVES),
        (InjectedBug::NewLeaderDoesNotWait, ONE_SERVES),
        (InjectedBug::UnconditionalClaim, ONE_SERVES),
        (InjectedBug::UnconditionalRenewal, ONE_SERVES),
        (InjectedBug::EndWithoutConsent, ONE_SERVES),
        (InjectedBug::AcknowledgedWhenSent, NONE_LOST),
        (InjectedBug::HandoverWithoutYield, HANDOVER_IS_WHOLE),
    ] {
        let finish = stateright::HasDiscoveries::AnyFailures;
        let checked = Pair(Some(bug)).checker().finish_when(finish).spawn_bfs().join();
        assert!(
            checked.discovery(property).is_some(),
            "in spite of {bug:?}, {property}"
        );
    }
}
