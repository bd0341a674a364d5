//! Checks whether a history of appends to a list and reads of it is linearizable.
//!
//! The final list gives the order of the appends. Each read must return a prefix of it. That prefix must hold
//! everything that was appended or read before the read began, and no append that began after the read ended.
//! [`check`] tests this directly. [`is_linearizable`] passes short histories to stateright's general tester,
//! which does not rely on prefixes.

use stateright::semantics::{ConsistencyTester, LinearizabilityTester, SequentialSpec};
use std::collections::BTreeMap;
use std::time::Duration;

/// Operations on one list, before the clients go on to the next: few enough for a search through all orders.
pub const OPERATIONS: i64 = 10;

/// What a client did.
#[derive(Clone, Debug, PartialEq)]
pub enum What {
    Append(i64),
    /// What was seen; none if there was no answer.
    Read(Option<Vec<i64>>),
}

/// When a client did what.
#[derive(Clone, Debug)]
pub struct Operation {
    pub what: What,
    pub began: Duration,
    /// None if there was no answer: it may take effect at any time.
    pub ended: Option<Duration>,
}

/// Histories by list.
pub type History = BTreeMap<i64, Vec<Operation>>;

/// The element, if it was an append.
pub fn appended(operation: &Operation) -> Option<i64> {
    match operation.what {
        What::Append(element) => Some(element),
        What::Read(_) => None,
    }
}

/// Checks the history of one list whose final content is `last`.
pub fn check(operations: &[Operation], last: &[i64]) -> Result<(), String> {
    let place = |element: i64| last.iter().position(|found| *found == element);
    for operation in operations {
        match &operation.what {
            What::Append(element) => {
                let (Some(ended), Some(at)) = (operation.ended, place(*element)) else {
                    match operation.ended {
                        None => continue,
                        Some(_) => return Err(format!("{element} was acknowledged and is not there")),
                    }
                };
                for later in operations.iter().filter(|later| later.began > ended) {
                    if appended(later).and_then(place).is_some_and(|place| place < at) {
                        return Err(format!("{element} is behind what was appended after it"));
                    }
                }
            }
            What::Read(None) => {}
            What::Read(Some(seen)) => {
                if !last.starts_with(seen) {
                    return Err(format!("{seen:?} was read and is not how the list began"));
                }
                for other in operations {
                    let is_before = other.ended.is_some_and(|ended| ended < operation.began);
                    let is_after = operation.ended.is_some_and(|ended| other.began > ended);
                    match &other.what {
                        What::Append(element) if is_before && !seen.contains(element) => {
                            return Err(format!(
                                "{element} was acknowledged before {seen:?} was asked for"
                            ));
                        }
                        What::Append(element) if is_after && seen.contains(element) => {
                            return Err(format!("{element} was read before it was appended"));
                        }
                        What::Read(Some(earlier)) if is_before && earlier.len() > seen.len() => {
                            return Err(format!("{earlier:?} was read before {seen:?}"));
                        }
                        _ => {}
                    }
                }
            }
        }
    }
    Ok(())
}

/// A list as stateright is to know it.
#[derive(Clone, Default)]
struct List(Vec<i64>);

impl SequentialSpec for List {
    type Op = What;
    type Ret = What;

    fn invoke(&mut self, operation: &What) -> What {
        match operation {
            What::Append(element) => {
                self.0.push(*element);
                What::Append(*element)
            }
            What::Read(_) => What::Read(Some(self.0.clone())),
        }
    }
}

/// Checks the history with stateright. Each operation is modelled as its own thread, so only timestamps order
/// them, and one without a response may stay incomplete. The final content counts as one more read.
pub fn is_linearizable(operations: &[Operation], last: &[i64]) -> bool {
    enum Event {
        Began(usize),
        Ended(usize),
    }
    let mut operations = operations.to_vec();
    let end = operations
        .iter()
        .filter_map(|operation| operation.ended)
        .max()
        .unwrap_or_default();
    operations.push(Operation {
        what: What::Read(Some(last.to_vec())),
        began: end + Duration::from_secs(3600),
        ended: Some(end + Duration::from_secs(3601)),
    });
    let mut events = Vec::new();
    for (thread, operation) in operations.iter().enumerate() {
        events.push((operation.began, Event::Began(thread)));
        if let Some(ended) = operation.ended {
            events.push((ended, Event::Ended(thread)));
        }
    }
    events.sort_by_key(|(at, _)| *at);
    let mut tester = LinearizabilityTester::new(List::default());
    for (_, event) in events {
        let happened = match event {
            Event::Began(thread) => tester.on_invoke(
                thread,
                match &operations[thread].what {
                    What::Append(element) => What::Append(*element),
                    What::Read(_) => What::Read(None),
                },
            ),
            Event::Ended(thread) => tester.on_return(thread, operations[thread].what.clone()),
        };
        happened.expect("a history in order");
    }
    tester.is_consistent()
}

#[test]
fn both_checks_find_each_kind_of_violation() {
    let operation = |what, began: u64, ended: Option<u64>| Operation {
        what,
        began: Duration::from_millis(began),
        ended: ended.map(Duration::from_millis),
    };
    let append = |element, began, ended| operation(What::Append(element), began, ended);
    let read = |seen: &[i64], began, ended| operation(What::Read(Some(seen.to_vec())), began, Some(ended));
    let good = vec![
        append(1, 0, Some(10)),
        append(2, 5, None),
        read(&[1, 2], 20, 30),
        append(3, 40, None),
    ];
    let with = |more: Operation| good.iter().cloned().chain([more]).collect::<Vec<_>>();
    let holds = |operations: &[Operation], last: &[i64]| {
        let (own, other) = (check(operations, last).is_ok(), is_linearizable(operations, last));
        assert_eq!(own, other, "{operations:?} {last:?}");
        own
    };
    assert!(holds(&good, &[1, 2]), "the last append may be lost");
    assert!(holds(&good, &[1, 2, 3]), "or not");
    assert!(!holds(&good, &[2, 3]), "an acknowledged append is lost");
    assert!(!holds(&good, &[2, 1]), "a read was of another order");
    assert!(!holds(&with(read(&[1], 31, 35)), &[1, 2]), "a stale read");
    assert!(!holds(&with(read(&[], 31, 35)), &[1, 2]), "a very stale read");
    assert!(
        !holds(&with(read(&[1, 2, 3], 31, 35)), &[1, 2, 3]),
        "a read of the future"
    );
    assert!(
        !holds(&with(append(4, 31, Some(35))), &[4, 1, 2]),
        "an append before its time"
    );
}
