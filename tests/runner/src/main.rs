//! `cpu-time FILE PROGRAM ARGUMENT…` runs a test for nextest, and appends its name and CPU time to a file.
//!
//! The time covers every process that the test starts, also those that outlive their parent, as a killed browser's do.

mod sys;

use std::env;
use std::fs::File;
use std::io::{self, Write as _};
use std::process::{Command, ExitCode};

fn main() -> io::Result<ExitCode> {
    let mut arguments = env::args_os().skip(1);
    let (Some(file), Some(program)) = (arguments.next(), arguments.next()) else {
        return Err(io::Error::other("usage: cpu-time FILE PROGRAM ARGUMENT…"));
    };
    let (code, cpu) = sys::run_with_descendants(Command::new(program).args(arguments))?;
    // nextest also runs each program to list its tests, without these variables.
    if let (Ok(binary), Ok(test)) = (env::var("NEXTEST_BINARY_ID"), env::var("NEXTEST_TEST_NAME")) {
        let line = format!("{binary}\t{test}\t{:.3}\n", cpu.as_secs_f64());
        File::options().append(true).create(true).open(file)?.write_all(line.as_bytes())?;
    }
    Ok(ExitCode::from(code))
}
