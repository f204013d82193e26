//! Prepares old footage, runs `weft recordings`, and reads the state of recordings.

use std::fs::{self, File};
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use serde_json::Value;
use weft_tests::auth_server::unix_seconds;
use weft_tests::{http, tools, wait};

use super::write_plain_segment;

/// A path whose short retention makes the rounds on the disks one second apart.
pub(crate) const TICK: &str = "recordDeleteAfter: 2s";

/// Writes one segment for each of these ages in days, named by `%s`. Each is ten minutes older than that.
pub(crate) fn write_days(folder: &Path, days: impl IntoIterator<Item = u64>) -> Vec<PathBuf> {
    let name = |day| folder.join(format!("{}.mp4", unix_seconds() - day * 86_400 - 600));
    let files: Vec<PathBuf> = days.into_iter().map(name).collect();
    let scratch = tempfile::tempdir().unwrap();
    let sample = scratch.path().join("sample.mp4");
    write_plain_segment(&sample);
    fs::create_dir_all(folder).unwrap();
    for file in &files {
        // A running node must not see half a file.
        let partial = file.with_extension("partial");
        fs::copy(&sample, &partial).unwrap();
        backdate(std::slice::from_ref(&partial));
        fs::rename(partial, file).unwrap();
    }
    files
}

/// Makes prepared files look as if an earlier process had written them.
pub(super) fn backdate(files: &[PathBuf]) {
    let earlier = SystemTime::now() - Duration::from_secs(3600);
    files.iter().for_each(|file| File::options().write(true).open(file).unwrap().set_modified(earlier).unwrap());
}

pub(super) fn count_existing(files: &[PathBuf]) -> usize {
    files.iter().filter(|file| file.exists()).count()
}

/// Waits for a whole round on a disk: it deletes a bait in the folder of a path with [`TICK`], and the next one another.
pub(super) fn wait_round(tick_folder: &Path) {
    for _ in 0..2 {
        let bait = write_days(tick_folder, [400]);
        wait::until("a round of deletions", 40, || (count_existing(&bait) == 0).then_some(()));
    }
}

pub(super) fn call(api: SocketAddr, method: &str, target: &str, body: &Value) -> http::Answer {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    http::send(method, api, target, &body, Duration::from_secs(30)).unwrap()
}

/// Changes the configuration, and returns the warnings of the answer.
pub(crate) fn change(api: SocketAddr, method: &str, route: &str, keys: &Value) -> String {
    let answer = call(api, method, &format!("/v3/config/{route}"), keys);
    assert_eq!(answer.status, 200, "{}", answer.body);
    answer.json()["warnings"].to_string()
}

/// Polls `/v3/recordings/status` until `pick` finds something.
pub(super) fn wait_status<T>(api: SocketAddr, what: &str, pick: impl Fn(&Value) -> Option<T>) -> T {
    wait::until(what, 60, || pick(&http::get(api, "/v3/recordings/status").ok().filter(|it| it.status == 200)?.json()))
}

/// Waits for a problem of a kind, and returns its message.
pub(super) fn wait_problem(api: SocketAddr, kind: &str) -> String {
    wait_status(api, &format!("a problem of the kind {kind}"), |status| {
        let problem = status["problems"].as_array()?.iter().find(|problem| problem["kind"] == kind)?;
        problem["message"].as_str().map(str::to_owned)
    })
}

pub(super) fn wait_no_problem(api: SocketAddr, kind: &str) {
    wait_status(api, &format!("the end of the problem {kind}"), |status| {
        status["problems"].as_array()?.iter().all(|problem| problem["kind"] != kind).then_some(())
    });
}

/// Waits until a path's entry in the status matches, and returns it.
pub(super) fn wait_footage(api: SocketAddr, path: &str, matches: impl Fn(&Value) -> bool) -> Value {
    wait_status(api, &format!("the expected status of {path}"), |status| {
        status["paths"].as_array()?.iter().find(|entry| entry["name"] == path && matches(entry)).cloned()
    })
}

/// Runs `weft` in a folder, and returns the exit code and all output. With a reply, it runs on a terminal.
pub(crate) fn run_weft(api: SocketAddr, folder: &Path, arguments: &str, reply: Option<&str>) -> (i32, String) {
    let line = format!("'{}' {arguments}", tools::weft().display());
    let mut shell = Command::new(if reply.is_some() { "script" } else { "sh" });
    shell.args(if reply.is_some() { vec!["-qec", &line, "/dev/null"] } else { vec!["-c", &line] });
    shell.env("WEFT_API", format!("http://{api}")).current_dir(folder);
    let mut child = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(reply.unwrap_or_default().as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

/// Runs `weft recordings` without a terminal.
pub(super) fn recordings(api: SocketAddr, arguments: &str) -> (i32, String) {
    run_weft(api, Path::new("/"), &format!("recordings {arguments}"), None)
}

#[track_caller]
pub(crate) fn assert_says((code, text): (i32, String), expected: i32, words: &[&str]) {
    assert!(code == expected && words.iter().all(|word| text.contains(word)), "{code}: {text}");
}
