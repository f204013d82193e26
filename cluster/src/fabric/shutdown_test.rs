//! The end of a fabric whose node fails to start.

use super::*;
use crate::path::PathPolicy;

#[test]
fn a_fabric_that_never_ran_ends_without_a_panic() {
    // The runtime catches the panic, so it shows only in what is dropped while the thread unwinds.
    struct ShutdownProbe(Arc<AtomicBool>);
    impl Policy for ShutdownProbe {
        fn path(&self, _: &PathName) -> Option<PathPolicy> {
            None
        }
    }
    impl Drop for ShutdownProbe {
        fn drop(&mut self) {
            self.0.store(!std::thread::panicking(), Ordering::Relaxed);
        }
    }
    let ended_well = Arc::new(AtomicBool::new(false));
    let (policy, claimant) =
        (Arc::new(ShutdownProbe(ended_well.clone())), Arc::new(crate::ownership::LocalOwnership::default()));
    let config = FabricConfig { node: "a".into(), claimant, budget_bytes: 0, policy, clock: Clock::start() };
    actix_rt::System::new().block_on(async { drop(Fabric::start(config)) });
    assert!(ended_well.load(Ordering::Relaxed));
}
