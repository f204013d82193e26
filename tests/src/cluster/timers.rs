//! How quickly the nodes of a test give up on each other.

/// The timers of a cluster's elections and failure detection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timers {
    /// No node is declared down because the machine is busy, and elections are rare. Forming a cluster waits for one
    /// election timeout, so that is only 1.5 s.
    Patient,
    /// The product's defaults, for tests that wait for a failure to be detected or that check those defaults.
    Real,
}

impl Timers {
    /// The lines for the `cluster` section.
    pub(super) const fn keys(self) -> &'static str {
        match self {
            Self::Patient => "  heartbeat: 250ms\n  electionTimeout: 1500ms\n  suspectAfter: 20s\n  downAfter: 40s\n",
            Self::Real => "",
        }
    }
}
