//! Runs the generated matrix of feeds, paths and readers in `tests/matrix`, which `tests/CLIENTS.md` describes.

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

#[test]
fn gate_sample() {
    run_plan("gate", &[]);
}

#[test]
fn every_output_has_the_same_date() {
    run_script("dates.py", &[]);
}

#[test]
fn long_health_of_cameras() {
    run_script("health.py", &[]);
}

#[test]
fn long_planned_takeovers() {
    run_script("takeovers.py", &["drain/*", "move/*"]);
}

#[test]
fn long_takeovers_after_failures() {
    run_script("takeovers.py", &["kill/*", "silence/*", "deafness/*"]);
}

#[test]
fn long_takeovers_with_data() {
    run_script("takeovers.py", &["data/*"]);
}

#[test]
fn long_plain() {
    run_plan("long", &["*/plain"]);
}

#[test]
fn long_on_demand() {
    run_plan("long", &["*/on-demand"]);
}

#[test]
fn long_sub_stream() {
    run_plan("long", &["*/sub-stream"]);
}

#[test]
fn long_transcoded() {
    run_plan("long", &["*/transcoded"]);
}

#[test]
fn long_timed_data() {
    run_plan("data", &[]);
    run_plan("data", &["*/plain/hls,apple", "--hls-variant", "fmp4"]);
}

#[test]
fn long_keyframes_and_replays() {
    run_plan("frames", &[]);
}

#[test]
fn long_moq() {
    run_plan("moq", &[]);
}

#[test]
fn long_vlc_and_mpv() {
    run_plan("players", &[]);
}

fn run_plan(plan: &str, arguments: &[&str]) {
    run_script("main.py", &[&[plan], arguments].concat());
}

fn run_script(name: &str, arguments: &[&str]) {
    let mut command = python(&[name]);
    command.arg(std::path::absolute(tools::weft()).unwrap()).args(arguments);
    run(command);
}

fn python(arguments: &[&str]) -> Command {
    let mut command = Command::new(tools::python());
    command.current_dir(rust_files::root().join("tests/matrix")).arg("-B").args(arguments);
    command.env("WEFT_HLS_RULES", env!("CARGO_BIN_EXE_hls_rules"));
    command.env("PYTHONPATH", rust_files::root().join("tests"));
    command
}

fn run(command: Command) {
    let _deadline = Deadline::seconds(LIMIT_SECONDS + 10);
    let mut process = Process::start("matrix", command);
    let status = process.wait(LIMIT_SECONDS);
    assert!(status.success(), "{status}\n{}", process.log());
}
