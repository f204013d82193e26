//! The list of problems: each code starts and ends, and every surface shows it. Tests of other subjects cover some codes.

mod configuration;
mod dark_paths;
mod footage;
mod healthy;
mod machine;
mod media;
mod members;
mod spare_voters;
mod streams;
mod surfaces;

use std::fs;
use std::path::Path;

use weft_tests::rust_files;

/// The text of all files in a folder and below it.
fn read_all(folder: &Path) -> String {
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    files
        .map(|file| if file.is_dir() { read_all(&file) } else { fs::read_to_string(file).unwrap_or_default() })
        .collect()
}

/// A unit test keeps the page equal to the table of codes.
#[test]
fn every_code_is_seen_to_start_and_end() {
    let page = fs::read_to_string(rust_files::root().join("docs/operate/troubleshooting.md")).unwrap();
    let codes: Vec<&str> = page.lines().filter_map(|row| row.strip_prefix("| **")?.split('*').next()).collect();
    assert!(codes.len() > 30, "failed to parse the page");
    let tests = read_all(&rust_files::root().join("tests/tests/system"));
    let is_awaited = |function: &str, code: &str| {
        let arguments = tests.split(function).skip(1).filter_map(|rest| rest.split(';').next());
        arguments.filter_map(|arguments| arguments.split('"').nth(1)).any(|first| first == code)
    };
    let untested: Vec<_> =
        codes.iter().filter(|code| !is_awaited("wait_start(", code) || !is_awaited("wait_end(", code)).collect();
    assert!(untested.is_empty(), "{untested:?}");
}
