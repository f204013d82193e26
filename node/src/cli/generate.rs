//! Shell completions and man pages, generated from the command line's definition.

use std::path::Path;

use clap_complete::Shell;
use weft_base::exit::Exit;

use super::{args, complain, say};

pub(super) fn completions(shell: Shell) -> Exit {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut args::command(), "weft", &mut script);
    say(String::from_utf8_lossy(&script).trim_end());
    Exit::Ok
}

/// Writes one page per command.
pub(super) fn man_pages(folder: &Path) -> Exit {
    match std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(args::command(), folder)) {
        Ok(()) => Exit::Ok,
        Err(error) => {
            complain(&format!("cannot write man pages to {}: {error}", folder.display()));
            Exit::Failure
        }
    }
}
