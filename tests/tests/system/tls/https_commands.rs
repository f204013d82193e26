//! The admin commands and `weft-chaos` verify certificates, and take credentials from flags, variables and files.

use std::fs;
use std::process::Command;

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::{Ports, Server};
use weft_tests::{tools, wait};

use super::{encrypted_server, expect, utf16, weft};

const LOGIN: &str = "ann:a&b=c";

/// A node that only `ann` may use, with `login.txt` and `ca.txt` in its folder.
fn guarded_server() -> Server {
    let server = encrypted_server(
        "authInternalUsers: [{user: ann, pass: 'a&b=c', permissions: [{action: api}, {action: publish}, {action: read}]}]",
    );
    let at = |name| server.folder().join(name);
    fs::write(at("login.txt"), utf16(&format!("{LOGIN}\n"))).unwrap();
    fs::write(at("ca.txt"), utf16(&fs::read_to_string(at("server.crt")).unwrap())).unwrap();
    server
}

fn admin(server: &Server, scheme: &str, line: &str) -> Command {
    let mut command = weft(line);
    command.env("WEFT_API", format!("{scheme}://{}", server.api_address())).current_dir(server.folder());
    command
}

#[test]
fn admin_commands_verify_the_certificate() {
    let _limit = Deadline::seconds(120);
    let server = guarded_server();
    let https = |line: &str| admin(&server, "https", line);
    // The container image's health check uses plain HTTP.
    expect(&mut admin(&server, "http", "health"), 0, "up");
    expect(&mut https("health"), 1, "--ca or --fingerprint");
    expect(&mut https("health --ready --ca ca.txt"), 0, "ready");
    expect(https("health").env("WEFT_API_FINGERPRINT", server.fingerprint()), 0, "up");
    let other = format!("health --fingerprint {}", "0".repeat(64));
    expect(https(&other).env("WEFT_API_CA", "ca.txt"), 1, &server.fingerprint());
    expect(&mut admin(&server, "http", &other), 1, "does not match");
    expect(&mut https("health --ca login.txt"), 1, "login.txt: no certificate found");
}

#[test]
fn admin_commands_log_in() {
    let _limit = Deadline::seconds(120);
    let server = guarded_server();
    let run = |line: &str| admin(&server, "https", &format!("{line} --ca ca.txt"));
    expect(&mut run("paths"), 1, "--user or --token");
    expect(run(&format!("paths --user {LOGIN}")).env("WEFT_API_TOKEN", "unused"), 0, "");
    expect(&mut run("config history --user-file login.txt"), 0, "WHAT");
    expect(run("cluster status").env("WEFT_API_USER", LOGIN), 0, "quorum");
    expect(&mut run("cluster undrain --token-file data/api.token"), 0, "accepts");
    expect(&mut run("cluster backup saved --data data"), 0, "bytes written");
    expect(admin(&server, "http", "cluster nodes").env("WEFT_DATADIR", "data"), 0, "NAME");
    expect(&mut run("paths --token-file ca.txt"), 1, "ca.txt must hold one line");
    expect(&mut run("paths --user ann"), 1, "NAME:PASSWORD");
    expect(&mut run("paths --user ann:other --data data"), 1, "check the credentials");
}

#[test]
fn weft_chaos_uses_every_tls_protocol() {
    let _limit = Deadline::seconds(180);
    let server = guarded_server();
    let Ports { hls, webrtc, .. } = server.ports();
    let load = |publish: &str, more: &str| {
        let mut command = Command::new(tools::chaos());
        command.args(
            "load -q --json --bitrate 100k --fps 10 --gop 500ms --warmup 1s --duration 3s --max-loss 100".split(' '),
        );
        command.args(["--publish", publish]).args(more.split(' ')).current_dir(server.folder());
        command.env("WEFT_CHAOS_USER_FILE", "login.txt");
        command
    };
    let runs = [
        (server.rtsps("a/1"), format!("--read {} --read https://127.0.0.1:{hls}/a/1 --ca ca.txt", server.rtmps("a/1"))),
        (server.rtmps("a/2"), format!("--read {} --fingerprint {}", server.rtsps("a/2"), server.fingerprint())),
        (format!("whips://127.0.0.1:{webrtc}/a/3"), format!("--ca ca.txt --user {LOGIN}")),
    ];
    for mut run in
        runs.map(|(publish, more)| Process::start("weft-chaos", load(&publish, &format!("--readers 2 {more}"))))
    {
        run.wait(90);
        let report: serde_json::Value = wait::until("its report", 10, || serde_json::from_str(&run.log()).ok());
        for endpoint in report["places"].as_array().unwrap() {
            assert!(endpoint["units"].as_u64() > Some(0) && endpoint["ended"] == 0, "{report}");
        }
    }
    expect(&mut load(&server.rtsps("b"), "--readers 1"), 3, "--ca or --fingerprint");
    expect(&mut load(&server.rtsps("b"), "--ca ca.txt --user ann:other"), 3, "401");
}
