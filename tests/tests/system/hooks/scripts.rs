//! Hook commands that record their arguments in a file.

use std::process::Command;

use tempfile::TempDir;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::{tools, wait};

/// A file to which commands append lines.
pub(crate) struct Notes(TempDir);

impl Notes {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    /// Returns a YAML-quoted command that records `text` and then runs `script`.
    pub(crate) fn command(&self, text: &str, script: &str) -> String {
        format!("\"sh -c 'echo {text} >> {}/notes; {script}'\"", self.0.path().display())
    }

    /// Returns a script that spawns and waits for a child, which records `name` and its process id.
    pub(super) fn grandchild(&self, name: &str) -> String {
        let (folder, file) = (self.0.path().display(), self.0.path().join(name));
        std::fs::write(&file, format!("echo {name} $$ >> {folder}/notes; exec sleep 300")).unwrap();
        format!("sh {}; true", file.display())
    }

    /// The rest of each line that begins with this word.
    pub(crate) fn all(&self, word: &str) -> Vec<String> {
        let text = std::fs::read_to_string(self.0.path().join("notes")).unwrap_or_default();
        text.lines().filter_map(|line| Some(line.strip_prefix(word)?.strip_prefix(' ')?.to_owned())).collect()
    }

    /// Waits for the line at `index` among those that begin with `word`.
    pub(crate) fn wait(&self, word: &str, index: usize) -> String {
        wait::until(format_args!("note {index} of {word}"), 40, || self.all(word).into_iter().nth(index))
    }
}

/// Returns a typical hook command that publishes a file.
pub(crate) fn publish_file() -> String {
    let (ffmpeg, file) = (tools::ffmpeg(), Media::new(Video::H264, Audio::Aac).nut());
    let output = "-c copy -f rtsp -rtsp_transport tcp rtsp://127.0.0.1:$RTSP_PORT/$MTX_PATH";
    format!("{} -v error -re -stream_loop -1 -i {} {output}", ffmpeg.display(), file.display())
}

/// Waits until a process has exited.
pub(super) fn wait_exited(pid: &str) {
    assert!(pid.parse::<u32>().is_ok(), "{pid} is not a process id");
    wait::until(format_args!("process {pid} to exit"), 30, || {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok();
        stat.is_none_or(|stat| stat.contains(") Z ")).then_some(())
    });
}

/// Ends a hook's process, as if it had finished.
pub(super) fn terminate(pid: &str) {
    tools::run(Command::new("sh").args(["-c", "kill $0", pid]));
}
