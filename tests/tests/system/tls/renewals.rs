//! Certificate files that are renewed while something else is wrong.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::server::{Server, certificate};
use weft_tests::{tools, wait};

const DAY: u64 = 86_400;

/// Waits until the RTSPS port presents the certificate that is in `server.crt`.
fn wait_served(server: &Server) {
    let stored = fs::read_to_string(server.folder().join("server.crt")).unwrap();
    wait::until("the stored certificate to be served", 30, || {
        let mut openssl = Command::new("openssl");
        openssl.args(["s_client", "-connect", &format!("127.0.0.1:{}", server.ports().rtsps)]);
        let output = openssl.stdin(Stdio::null()).output().expect("run openssl");
        String::from_utf8_lossy(&output.stdout).contains(&stored).then_some(())
    });
}

/// Replaces `server.crt` with one for the same key, which was issued `age` seconds ago.
fn reissue(server: &Server, days: u64, age: u64) {
    let mut openssl = Command::new("faketime");
    openssl.args(["-f", &format!("-{age}"), "openssl"]).current_dir(server.folder());
    let arguments = format!("req -x509 -key server.key -days {days} -subj /CN=localhost -out server.crt");
    tools::run(openssl.args(arguments.split(' ')));
    wait_served(server);
}

/// Installs a new certificate without its key, and returns the key.
fn renew_without_key(server: &Server) -> Vec<u8> {
    let next = tempfile::tempdir().unwrap();
    certificate(next.path());
    fs::copy(next.path().join("server.crt"), server.folder().join("server.crt")).unwrap();
    wait_start(server.api_address(), "fileNotLoaded", &["server.key is not the key of server.crt"]);
    fs::read(next.path().join("server.key")).unwrap()
}

/// Repairs a file and keeps its size and date, as `chown` does. The tests may run as root, who can read any file.
fn replace_unnoticed(file: &Path, content: &[u8]) {
    let before = file.metadata().unwrap();
    assert_eq!(before.len(), content.len() as u64);
    let next = file.with_extension("next");
    fs::write(&next, content).unwrap();
    File::options().write(true).open(&next).unwrap().set_modified(before.modified().unwrap()).unwrap();
    fs::rename(next, file).unwrap();
}

#[test]
fn failed_load_is_retried() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    let key = renew_without_key(&server);
    replace_unnoticed(&server.folder().join("server.key"), &key);
    wait_served(&server);
    wait_end(server.api_address(), "fileNotLoaded");
}

#[test]
fn renewal_is_served_despite_invalid_file() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    server.rewrite(&server.ports().configuration("logLevl: info"));
    wait_start(server.api_address(), "fileNotLoaded", &["it has 1 error"]);
    certificate(server.folder());
    wait_served(&server);
}

#[test]
fn alarm_judges_the_served_certificate() {
    let _limit = Deadline::seconds(120);
    let server = Server::start();
    // It expires after the file has been replaced.
    reissue(&server, 30, 30 * DAY - 8);
    renew_without_key(&server);
    wait_start(server.api_address(), "certificateInvalid", &["server.crt", "expired 0 days ago"]);
    // The retries since then have failed in the same way.
    let log = server.process.log();
    assert!(log.matches("configuration not reloaded").count() <= 2, "{log}");
}

#[test]
fn fresh_six_day_certificate_causes_no_warning() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    reissue(&server, 6, 60);
    server.wait_log(&["configuration reloaded"]);
    let log = server.process.log();
    assert!(!log.contains("expires in"), "{log}");
}
