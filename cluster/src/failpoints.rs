//! Failpoints disable a safety rule so that tests can verify that the violation is detected. They have no effect in
//! release builds.
//!
//! The simulation enables one for its own thread. A system test enables one for a whole process through
//! `TEST_WEFT_FAILPOINT`.

/// A named switch that disables one safety rule.
pub(crate) struct Failpoint(&'static str);

pub(crate) static NO_DEMOTION: Failpoint = Failpoint("no-demotion");
pub(crate) static NO_FENCING: Failpoint = Failpoint("no-fencing");
pub(crate) static NO_FSYNC: Failpoint = Failpoint("no-fsync");
pub(crate) static NO_GRANT_GUARD: Failpoint = Failpoint("no-grant-guard");
pub(crate) static NO_GUESTS: Failpoint = Failpoint("no-guests");
pub(crate) static NO_INCARNATION_CHECK: Failpoint = Failpoint("no-incarnation-check");

#[cfg(not(test))]
impl Failpoint {
    pub(crate) fn is_on(&self) -> bool {
        use std::sync::LazyLock;
        static BROKEN: LazyLock<String> = LazyLock::new(|| std::env::var("TEST_WEFT_FAILPOINT").unwrap_or_default());
        cfg!(debug_assertions) && *BROKEN == self.0
    }
}

#[cfg(test)]
thread_local! {
    static BROKEN: std::cell::RefCell<std::collections::BTreeSet<&'static str>> = Default::default();
}

#[cfg(test)]
impl Failpoint {
    pub(crate) fn is_on(&self) -> bool {
        BROKEN.with_borrow(|broken| broken.contains(self.0))
    }

    pub(crate) fn set(&self, on: bool) {
        BROKEN.with_borrow_mut(|broken| if on { broken.insert(self.0) } else { broken.remove(self.0) });
    }
}
