//! Asks the user before a command destroys something.

use std::io::{IsTerminal as _, stderr, stdin};

use super::complain;

/// Whether a person can be asked.
pub(super) fn is_terminal() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Shows what is about to happen, and returns whether the user agrees. A script never does: it has to say `--yes`.
pub(super) fn confirm(effect: &str) -> bool {
    if !is_terminal() {
        complain(&format!("{effect} Without a terminal, that needs --yes."));
        return false;
    }
    complain(&format!("{effect} Continue? [y/N]"));
    let mut reply = String::new();
    stdin().read_line(&mut reply).is_ok() && matches!(reply.trim().to_lowercase().as_str(), "y" | "yes")
}
