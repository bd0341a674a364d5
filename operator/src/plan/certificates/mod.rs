//! Plans the renewal of peer certificates. Nodes reload their files while they run, so no node restarts.
//!
//! All nodes of a group present the same certificate and trust the roots that are stored with it. An update
//! reaches each node at a different time, within minutes, so consecutive versions must trust each other.
//! Replacing the CA therefore takes three steps, with enough time between them for an update to reach every
//! node:
//!
//! 1. The new CA is created, and trusted alongside the old one ([`Step::Trust`]).
//! 2. When all nodes trust it, it signs a new certificate ([`Step::Sign`]).
//! 3. When all nodes present that certificate, the old CA is removed ([`Step::Forget`]).
//!
//! The progress follows from the certificates' start times alone, so an operator that is killed between two
//! writes resumes correctly. A new CA that was not added to the roots in time is created again. The old CA's
//! key is discarded in step 1, because its certificate outlasts the procedure by far.
//!
//! INVARIANTS, tested by `consecutive_versions_trust_each_other`:
//! 1. A certificate is signed by a CA that the previous version trusted.
//! 2. A CA is not removed if the previous version presented a certificate that it signed.
//!
//! LIMIT: nodes are not asked whether they have reloaded their files. They are given [`Lifetimes::overlap`]
//! to do so. A running node that is not ready halts the procedure, because the procedure may be the cause.

#[cfg(test)]
mod tests;

/// How long things are good, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lifetimes {
    /// An authority.
    pub authority: i64,
    /// A certificate.
    pub certificate: i64,
    /// From one step of a change to the next: what a kubelet and a node need to see it, many times over.
    pub overlap: i64,
    /// So long before they are made they begin to be good: a node's clock may be behind.
    pub early: i64,
}

const DAY: i64 = 86_400;

impl Default for Lifetimes {
    fn default() -> Lifetimes {
        Lifetimes {
            authority: 3650 * DAY,
            certificate: 90 * DAY,
            overlap: DAY,
            early: 300,
        }
    }
}

impl Lifetimes {
    /// So many overlaps after something was made that is good since `from`.
    fn after(&self, from: i64, overlaps: i64) -> i64 {
        from + self.early + overlaps * self.overlap
    }
}

/// From when until when something is good, in seconds of Unix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Its first second.
    pub from: i64,
    /// Its end.
    pub until: i64,
}

impl Span {
    /// At two thirds of its life: there is time to find out why it does not get on.
    fn is_due(&self, now: i64) -> bool {
        now >= self.until - (self.until - self.from) / 3
    }

    /// In its last sixth.
    fn is_urgent(&self, now: i64) -> bool {
        now >= self.until - (self.until - self.from) / 6
    }
}

/// What a group has. None is what is not there, or cannot be read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PeersSeen {
    /// The authority whose key is there.
    pub authority: Option<Span>,
    /// The roots that nodes are to trust.
    pub roots: Option<Roots>,
    /// What they are to show.
    pub certificate: Option<Shown>,
    /// Whether all nodes that run are ready.
    pub all_ready: bool,
}

/// The root certificates that nodes trust.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roots {
    /// The authority is among them.
    pub has_authority: bool,
    /// When the last of the others ends; None where there are none.
    pub others_until: Option<i64>,
}

/// The certificate that nodes show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shown {
    /// Its life.
    pub span: Span,
    /// Whether the authority signed it.
    pub is_of_authority: bool,
}

/// One write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A new authority takes the place of the one whose key is there.
    Authority,
    /// The first certificate, and the authority as the only root.
    Begin,
    /// The authority becomes a root.
    Trust,
    /// The authority signs a new certificate.
    Sign,
    /// The authority becomes the only root.
    Forget,
}

impl Step {
    /// In one word, for people and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Step::Authority => "MakeAuthority",
            Step::Begin => "MakeCertificate",
            Step::Trust => "TrustAuthority",
            Step::Sign => "RenewCertificate",
            Step::Forget => "ForgetAuthority",
        }
    }
}

/// The next step, if it is time for one.
pub fn plan_certificates(seen: &PeersSeen, lifetimes: &Lifetimes, now: i64) -> Option<Step> {
    let Some(authority) = seen.authority else {
        return Some(Step::Authority);
    };
    let Some(roots) = seen.roots else {
        return Some(Step::Begin);
    };
    if !roots.has_authority {
        let is_its_own = |shown: Shown| shown.is_of_authority;
        let is_late = now >= lifetimes.after(authority.from, 1) && !seen.certificate.is_some_and(is_its_own);
        return Some(if is_late { Step::Authority } else { Step::Trust });
    }
    // Nodes do not take what they cannot read: they have the one before.
    let Some(shown) = seen.certificate else {
        return Some(Step::Sign);
    };
    if !shown.is_of_authority {
        // The CA was added to the roots in time, so it has been trusted for at least one overlap by then.
        let may_sign = seen.all_ready && now >= lifetimes.after(authority.from, 2);
        return (may_sign || shown.span.is_urgent(now)).then_some(Step::Sign);
    }
    if let Some(others_until) = roots.others_until {
        let may_forget = seen.all_ready && now >= lifetimes.after(shown.span.from, 1);
        return (may_forget || now >= others_until).then_some(Step::Forget);
    }
    if authority.is_due(now) {
        return Some(Step::Authority);
    }
    shown.span.is_due(now).then_some(Step::Sign)
}
