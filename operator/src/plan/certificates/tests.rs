//! Tests when each renewal step is due, and simulates years of renewals with operator outages and unready
//! nodes.

use super::*;

const LIFETIMES: Lifetimes = Lifetimes {
    authority: 900,
    certificate: 90,
    overlap: 5,
    early: 2,
};

const fn span(from: i64, until: i64) -> Span {
    Span { from, until }
}

/// All is well at 1000.
const WELL: PeersSeen = PeersSeen {
    authority: Some(span(500, 1400)),
    roots: Some(Roots {
        has_authority: true,
        others_until: None,
    }),
    certificate: Some(Shown {
        span: span(950, 1040),
        is_of_authority: true,
    }),
    all_ready: true,
};

fn with_roots(has_authority: bool, others_until: Option<i64>) -> PeersSeen {
    PeersSeen {
        roots: Some(Roots {
            has_authority,
            others_until,
        }),
        ..WELL
    }
}

fn with_certificate(from: i64, until: i64, is_of_authority: bool) -> PeersSeen {
    PeersSeen {
        certificate: Some(Shown {
            span: span(from, until),
            is_of_authority,
        }),
        ..WELL
    }
}

fn with_authority(from: i64, until: i64) -> PeersSeen {
    PeersSeen {
        authority: Some(span(from, until)),
        ..WELL
    }
}

#[test]
fn each_step_has_its_time() {
    let nothing = PeersSeen::default();
    let no_authority = PeersSeen {
        authority: None,
        ..WELL
    };
    let no_certificate = PeersSeen {
        certificate: None,
        ..WELL
    };
    let no_roots = PeersSeen { roots: None, ..WELL };
    let affected = |seen: PeersSeen| PeersSeen {
        all_ready: false,
        ..seen
    };
    let new_authority = |from, seen: PeersSeen| PeersSeen {
        authority: Some(span(from, from + 900)),
        ..seen
    };
    let old_leaf = PeersSeen {
        roots: with_roots(true, Some(1400)).roots,
        ..with_certificate(950, 1040, false)
    };
    let unknown = PeersSeen {
        roots: with_roots(false, Some(1400)).roots,
        ..old_leaf
    };
    let new_leaf = |from: i64| PeersSeen {
        roots: with_roots(true, Some(1400)).roots,
        ..with_certificate(from, from + 90, true)
    };
    let cases = [
        ("nothing is there", nothing, Some(Step::Authority)),
        (
            "the key of the authority is lost",
            no_authority,
            Some(Step::Authority),
        ),
        ("no certificate", no_certificate, Some(Step::Sign)),
        ("no roots", no_roots, Some(Step::Begin)),
        ("all is well", WELL, None),
        ("all is well, but a node", affected(WELL), None),
        (
            "a certificate before two thirds",
            with_certificate(941, 1031, true),
            None,
        ),
        (
            "a certificate at two thirds",
            with_certificate(940, 1030, true),
            Some(Step::Sign),
        ),
        (
            "renewal under the same authority waits for nobody",
            affected(with_certificate(940, 1030, true)),
            Some(Step::Sign),
        ),
        (
            "a certificate that is over",
            with_certificate(800, 890, true),
            Some(Step::Sign),
        ),
        ("an authority before two thirds", with_authority(401, 1301), None),
        (
            "an authority at two thirds",
            with_authority(400, 1300),
            Some(Step::Authority),
        ),
        ("a new authority", new_authority(994, unknown), Some(Step::Trust)),
        (
            "one that waited",
            new_authority(993, unknown),
            Some(Step::Authority),
        ),
        ("somebody took it out", with_roots(false, None), Some(Step::Trust)),
        ("not everywhere yet", new_authority(989, old_leaf), None),
        ("everywhere", new_authority(988, old_leaf), Some(Step::Sign)),
        ("a node suffers", affected(new_authority(900, old_leaf)), None),
        (
            "a node suffers, and the old certificate ends",
            affected(new_authority(
                900,
                PeersSeen {
                    certificate: with_certificate(925, 1015, false).certificate,
                    ..old_leaf
                },
            )),
            Some(Step::Sign),
        ),
        ("shown not everywhere yet", new_leaf(994), None),
        ("shown everywhere", new_leaf(993), Some(Step::Forget)),
        ("shown everywhere, a node suffers", affected(new_leaf(900)), None),
        (
            "the old authority is over",
            PeersSeen {
                roots: with_roots(true, Some(1000)).roots,
                ..affected(new_leaf(996))
            },
            Some(Step::Forget),
        ),
    ];
    for (what, seen, wanted) in cases {
        assert_eq!(plan_certificates(&seen, &LIFETIMES, 1000), wanted, "{what}");
    }
}

/// A version of what nodes have, with authorities by number.
#[derive(Clone, Debug)]
struct Version {
    roots: Vec<usize>,
    signed_by: usize,
}

/// What is there, by numbers of authorities, and what a step makes of it.
struct World {
    authorities: Vec<Span>,
    shown: Span,
    versions: Vec<(i64, Version)>,
}

impl World {
    fn last(&self) -> &Version {
        &self.versions.last().expect("one at least").1
    }

    fn seen(&self, all_ready: bool) -> PeersSeen {
        let own = self.authorities.len() - 1;
        let others = self.last().roots.iter().filter(|root| **root != own);
        PeersSeen {
            authority: self.authorities.last().copied(),
            roots: Some(Roots {
                has_authority: self.last().roots.contains(&own),
                others_until: others.map(|root| self.authorities[*root].until).max(),
            }),
            certificate: Some(Shown {
                span: self.shown,
                is_of_authority: self.last().signed_by == own,
            }),
            all_ready,
        }
    }

    fn take(&mut self, step: Step, now: i64) {
        let own = self.authorities.len() - 1;
        let mut next = self.last().clone();
        match step {
            Step::Authority => {
                self.authorities
                    .push(span(now - LIFETIMES.early, now + LIFETIMES.authority));
                return;
            }
            Step::Trust => next.roots.push(own),
            Step::Forget => next.roots = vec![own],
            Step::Sign | Step::Begin => {
                self.shown = span(now - LIFETIMES.early, now + LIFETIMES.certificate);
                next.signed_by = own;
            }
        }
        self.versions.push((now, next));
    }
}

#[test]
fn consecutive_versions_trust_each_other() {
    let mut world = World {
        authorities: vec![span(0, 900)],
        shown: span(0, 90),
        versions: vec![(
            0,
            Version {
                roots: vec![0],
                signed_by: 0,
            },
        )],
    };
    let mut away_until = 0;
    for now in 0..9_000 {
        // Nodes suffer for a while, again and again; and the operator is away after half of the new
        // authorities.
        let all_ready = now % 100 > 7;
        while now >= away_until
            && let Some(step) = plan_certificates(&world.seen(all_ready), &LIFETIMES, now)
        {
            world.take(step, now);
            if step == Step::Authority && world.authorities.len().is_multiple_of(2) {
                away_until = now + 8;
            }
        }
        assert!(now < world.shown.until, "no certificate ends");
        let signer = world.last().signed_by;
        assert!(now < world.authorities[signer].until, "nor does its authority");
    }
    assert!(world.authorities.len() > 10, "authorities changed");
    assert!(world.versions.len() > 100, "certificates were renewed");
    for pair in world.versions.windows(2) {
        let [(then, before), (now, after)] = pair else {
            unreachable!("two")
        };
        assert!(before.roots.contains(&after.signed_by), "{pair:?}");
        assert!(after.roots.contains(&before.signed_by), "{pair:?}");
        let changes_trusted_roots = before.roots != after.roots || before.signed_by != after.signed_by;
        let is_first_step = after.roots.len() > before.roots.len();
        if changes_trusted_roots && !is_first_step {
            assert!(now - then >= LIFETIMES.overlap, "{pair:?}");
        }
    }
}
