//! Tests dropping a fabric when its node fails to start.

use super::*;
use crate::path::PathPolicy;

#[test]
fn drop_before_first_poll_does_not_panic() {
    // The runtime catches the panic, so it is only observable from a destructor that runs during unwinding.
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
