//! Runs other programs, such as `docker`, `kubectl` and `ip`.

use std::process::{Command, Stdio};

use crate::experiment::Result;
use crate::sys::namespace::Namespace;
use crate::sys::process;

/// Runs a program without a shell and returns its standard output.
pub(in crate::experiment) fn execute(words: &[impl AsRef<str>]) -> Result<String> {
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    let (program, arguments) = words.split_first().ok_or("the command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let output = process::spawn_detached(&mut command).and_then(|child| child.wait_with_output());
    let output = output.map_err(|error| format!("cannot run {program}: {error}"))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        false => Err(format!("{}: {}", words.join(" "), String::from_utf8_lossy(&output.stderr).trim())),
    }
}

/// Runs one command per line in a namespace, and returns the output of the last.
pub(super) fn run_in(namespace: &Namespace, commands: &str) -> Result<String> {
    namespace.inside(|| run_here(commands)).map_err(|error| error.to_string())?
}

pub(super) fn run_here(commands: &str) -> Result<String> {
    commands.lines().try_fold(String::new(), |_, line| execute(&line.split_whitespace().collect::<Vec<_>>()))
}
