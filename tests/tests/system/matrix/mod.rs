//! Tests the checkers of the generated matrix of feeds, paths and readers in `tests/matrix`, which `tests/CLIENTS.md` describes.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::{rust_files, tools};

/// The longest that one part of the matrix may take.
const LIMIT_SECONDS: u64 = 460;

#[test]
fn checkers_find_faults() {
    run(python(&["-m", "unittest", "--quiet"]));
}

fn python(arguments: &[&str]) -> Command {
    let mut command = Command::new(tools::python());
    command.current_dir(rust_files::root().join("tests/matrix")).arg("-B").args(arguments);
    command
}

fn run(command: Command) {
    let _deadline = Deadline::seconds(LIMIT_SECONDS + 10);
    let mut process = Process::start("matrix", command);
    let status = process.wait(LIMIT_SECONDS);
    assert!(status.success(), "{status}\n{}", process.log());
}
