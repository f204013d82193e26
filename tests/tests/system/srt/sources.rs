//! `source: srt://` as a caller and as a listener.

use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::srt::{SrtClient, url};
use weft_tests::{ports, tools};

use super::{H264_AAC, RECORDED_SECONDS, assert_intact};

fn assert_readable(server: &Server, path: &str) {
    let reader = SrtClient::Ffmpeg.capture(&url(server.ports().srt, &format!("read:{path}")), H264_AAC);
    assert_intact(H264_AAC, &reader.finish(RECORDED_SECONDS));
}

#[test]
fn caller_pulls_from_libsrt_and_from_weft() {
    let (_limit, port) = (Deadline::seconds(120), ports::udp());
    let listener = format!("srt://127.0.0.1:{port}?mode=listener&passphrase=correct-horse");
    let _encoder = SrtClient::Ffmpeg.publish(&listener, H264_AAC);
    let server = Server::configured(|ports| {
        let own = url(ports.srt, "#!::m=request,r=cam");
        format!(
            "{}  cam: {{source: 'srt://127.0.0.1:{port}?passphrase=correct-horse&pbkeylen=32'}}\n  \
             copy: {{source: '{own}', sourceOnDemand: yes}}\n  wrong: {{source: '{own}&passphrase=wrong-horse'}}\n",
            ports.configuration("")
        )
    });
    server.wait_ready("cam");
    assert_eq!(server.path("cam").unwrap()["source"]["type"], "srtSource");
    assert_readable(&server, "copy");
    server.wait_log(&["source failed", "only one side has a passphrase"]);
    assert!(!server.api("/v3/config/paths/list").json().to_string().contains("horse"));
    let report =
        tools::run(Command::new(tools::weft()).args(["inspect", "--seconds=1", &url(server.ports().srt, "read:cam")]));
    assert!(report.contains("320x240") && report.contains("AAC"), "{report}");
}

#[test]
fn listener_takes_one_caller_after_another() {
    let (_limit, port) = (Deadline::seconds(120), ports::udp());
    let server = Server::with_paths(
        "",
        &format!("  cam: {{source: 'srt://127.0.0.1:{port}?mode=listener&passphrase=correct-horse'}}\n"),
    );
    let call =
        |passphrase| SrtClient::Ffmpeg.publish(&format!("srt://127.0.0.1:{port}?passphrase={passphrase}"), H264_AAC);
    server.wait_log(&["source started"]);
    assert!(!call("wrong-horse")[0].wait(20).success());
    server.wait_log(&["publisher refused", "wrong passphrase"]);
    let first = call("correct-horse");
    server.wait_ready("cam");
    assert!(!call("correct-horse")[0].wait(20).success());
    server.wait_log(&["publisher refused", "another publisher"]);
    first[0].signal(weft_tests::sys::Signal::Interrupt);
    server.wait_log(&["publisher left"]);
    let _second = call("correct-horse");
    weft_tests::wait::until("the second caller", 20, || {
        (server.process.log().matches("source ready").count() == 2).then_some(())
    });
    assert_readable(&server, "cam");
}
