//! Every HTTPS port redirects plain HTTP requests and reloads a changed certificate without a restart.

use std::fs;
use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::server::certificate;
use weft_tests::{http, wait};

use super::{encrypted_server, expect, utf16};
use crate::recording::playback_address;

#[test]
fn redirect_and_certificate_reload() {
    let _limit = Deadline::seconds(120);
    let server = encrypted_server("");
    let urls =
        [(server.api_address(), "/v3/info"), (server.hls_address(), "/cam/"), (server.webrtc_address(), "/cam/")];
    let curl = |ca: &std::path::Path, (address, path)| {
        let mut curl = Command::new("curl");
        curl.args(["-fsSL", "--noproxy", "*", "--cacert"])
            .arg(ca.join("server.crt"))
            .arg(format!("http://{address}{path}"));
        curl
    };
    for (address, path) in urls {
        let answer = http::fetch(address, "POST", "/a?b=C", "", 20).unwrap();
        assert_eq!((answer.status, answer.header("location").unwrap()), (307, &*format!("https://{address}/a?b=C")));
        expect(&mut curl(server.folder(), (address, path)), 0, "");
    }
    let next = tempfile::tempdir().unwrap();
    certificate(next.path());
    let install = |name| {
        let text = fs::read_to_string(next.path().join(name)).unwrap();
        fs::write(server.folder().join(name), utf16(&text)).unwrap();
    };
    install("server.key");
    server.wait_log(&["not reloaded", "server.key is not the key of server.crt"]);
    expect(&mut curl(server.folder(), urls[0]), 0, "version");
    install("server.crt");
    server.wait_log(&["configuration reloaded", "changed=\"\""]);
    for url in urls {
        wait::until("the new certificate", 30, || {
            curl(next.path(), url).output().unwrap().status.success().then_some(())
        });
    }
}

#[test]
fn playback_redirect_and_certificate_reload() {
    let (address, keys) = playback_address();
    let server = encrypted_server(&format!("{keys}playbackEncryption: yes"));
    let is_served = |ca: &std::path::Path| {
        let mut curl = Command::new("curl");
        curl.args(["-sL", "--noproxy", "*", "-w", " %{scheme}", "--cacert"]).arg(ca.join("server.crt"));
        let output = curl.arg(format!("http://{address}/list?path=cam")).output().unwrap();
        let answer = String::from_utf8_lossy(&output.stdout).to_lowercase();
        (answer.contains("no recording segments found") && answer.ends_with(" https")).then_some(())
    };
    wait::until("playback", 30, || is_served(server.folder()));
    let next = tempfile::tempdir().unwrap();
    certificate(next.path());
    assert_eq!(is_served(next.path()), None);
    for name in ["server.key", "server.crt"] {
        fs::copy(next.path().join(name), server.folder().join(name)).unwrap();
    }
    wait::until("the new certificate", 30, || is_served(next.path()));
}
