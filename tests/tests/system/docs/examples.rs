//! Shell commands in the pages run, and YAML examples are valid configurations or experiments.
//!
//! All `sh` blocks run in one shell, those of the README first, so other pages can use its node, stream and cluster.
//! `CONTRIBUTING.md` explains the comments that mark a block.

use std::process::Command;

use weft_tests::process::Process;
use weft_tests::{namespace, tools};

use super::pages::{self, directive};

fn script() -> String {
    let mut script = String::from(include_str!("prelude.sh"));
    for page in pages::all() {
        for block in page.examples("sh") {
            let code = block.code.trim_end().replace("cargo run --release --bin weft", "weft");
            let end = if directive(block.before, "test: background").is_some() { " &" } else { "" };
            // The shell's trace then names the page of each command.
            script += &format!("PS4='+ {}: '\n{code}{end}\n", page.path);
            if let Some(state) = directive(block.after, "test: until ") {
                script += &format!("wait_until '{}'\n", state.replace('\'', r"'\''"));
            }
        }
    }
    script
}

#[test]
fn shell_commands_run() {
    // The pages use fixed ports.
    namespace::alone(|| {
        let script = script();
        assert!(script.contains("weft cluster status"), "failed to parse the pages");
        let folder = tempfile::tempdir().expect("a temporary folder");
        std::fs::write(folder.path().join("pages.sh"), script).expect("write the script");
        let mut command = Command::new("bash");
        command.arg("pages.sh").current_dir(folder.path()).env_clear();
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("TMPDIR", folder.path());
        command.env("weft", tools::weft()).env("chaos", tools::chaos());
        command.env("ffmpeg", tools::ffmpeg()).env("ffprobe", tools::ffprobe());
        let mut shell = Process::start("the commands of the pages", command);
        let status = shell.wait(100);
        assert!(status.success(), "a command failed:\n{}", shell.log());
    });
}

#[test]
fn yaml_examples_are_valid() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    std::fs::write(folder.path().join("cluster.key"), "0123456789abcdef".repeat(3)).expect("write a secret");
    let mut checked = 0;
    for page in pages::all() {
        for block in page.examples("yaml") {
            std::fs::write(folder.path().join("example.yml"), block.code).expect("write the example");
            let (program, check) = match block.code.starts_with("kind: Experiment") {
                true => (tools::chaos(), "validate"),
                false => (tools::weft(), "config check"),
            };
            let mut command = Command::new(program);
            command.args(check.split(' ')).arg("example.yml").current_dir(folder.path()).env_clear();
            let output = command.output().expect("run weft");
            assert!(output.status.success(), "{}:\n{}\n{output:?}", page.path, block.code);
            checked += 1;
        }
    }
    assert!(checked > 0, "failed to parse the pages");
}
