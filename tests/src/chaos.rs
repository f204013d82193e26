//! Runs `weft-chaos` in a temporary folder that holds its results and node data.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::process::Process;
use crate::{failure, tools};

/// Runs the tool.
#[derive(Debug)]
pub struct ChaosTool {
    folder: TempDir,
    variables: Vec<(&'static str, &'static str)>,
}

impl ChaosTool {
    /// The variables reach the nodes that it starts, too.
    pub fn new(variables: &[(&'static str, &'static str)]) -> Self {
        Self { folder: TempDir::new().expect("make a temporary folder"), variables: variables.to_vec() }
    }

    /// A file in its folder.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes the experiment `own.yml`, with one light stream.
    pub fn write_own(&self, rest: &str) {
        let head = "metadata: {name: own}\nworkload: {streams: [{path: cam, read: [rtsp], bitrate: 100k}]}";
        std::fs::write(self.file("own.yml"), format!("{head}\n{rest}")).expect("write an experiment");
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(tools::chaos());
        command.args(line.split(' ')).current_dir(self.folder.path()).env("TMPDIR", self.folder.path());
        command.envs(self.variables.clone());
        weft_chaos::kill_with_parent(&mut command);
        command
    }

    /// Starts the tool with these arguments.
    pub fn start(&self, line: &str) -> Process {
        Process::start("weft-chaos", self.command(line))
    }

    /// Runs the tool, asserts its exit code and returns its output.
    pub fn expect(&self, code: i32, line: &str) -> String {
        let output = self.command(line).output().expect("run weft-chaos");
        let said = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}\n{said}");
        said
    }

    /// Reads a result file.
    pub fn result(&self, name: &str) -> String {
        std::fs::read_to_string(self.file("chaos-results").join(name)).expect("the tool has written it")
    }

    /// The journal of a run.
    pub fn journal(&self, name: &str) -> Value {
        serde_json::from_str(&self.result(&format!("{name}.json"))).expect("a journal is JSON")
    }
}

impl Drop for ChaosTool {
    /// A test that expects a failed experiment would not notice a panic among the verdicts.
    fn drop(&mut self) {
        check_logs(&self.file("chaos-results"));
    }
}

fn check_logs(folder: &Path) {
    for path in std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            check_logs(&path);
        } else if path.extension().is_some_and(|extension| extension == "log") {
            failure::assert_no_panic(&path.display().to_string(), &std::fs::read_to_string(&path).unwrap_or_default());
        }
    }
}
