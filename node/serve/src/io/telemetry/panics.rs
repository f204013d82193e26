//! Counts panics. A panic ends only its session or actor, so nothing else would show it to monitoring.

use std::panic;
use std::sync::atomic::{AtomicU64, Ordering};

static PANICS: AtomicU64 = AtomicU64::new(0);

/// Installs the counting hook. Panics are still printed.
pub fn watch() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        PANICS.fetch_add(1, Ordering::Relaxed);
        print(info);
    }));
}

/// Panics so far.
pub fn count() -> u64 {
    PANICS.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    #[test]
    fn caught_panic_is_counted() {
        super::watch();
        std::panic::catch_unwind(|| panic!("on purpose")).unwrap_err();
        assert!(super::count() >= 1);
    }
}
