//! Slow and interrupted links, and the default port.

use std::net::UdpSocket;
use std::process::Command;
use std::time::{Duration, Instant};

use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::srt::{SlowLink, SrtClient, transmit, url};
use weft_tests::{ports, tools, wait};

use super::{H264_AAC, RECORDED_SECONDS, assert_intact, connections, wait_connection};

/// The round trip makes the caller repeat its conclusion, and the outage is longer than libsrt's own idle timeout.
#[test]
fn mobile_link_with_an_outage() {
    let (_limit, server) = (Deadline::seconds(120), Server::with("readTimeout: 20s"));
    let link = SlowLink::to(server.ports().srt, Duration::from_millis(300));
    let options = "publish:cam&latency=8000&peeridletimeo=20000&conntimeo=10000";
    let _publisher = SrtClient::Transmit.publish(&url(link.port, options), H264_AAC);
    let before = wait_connection(&server, "two seconds of media", |row| row["msReceiveBuf"].as_u64() > Some(2_000));
    assert!(link.conclusions() > 1);
    link.set_cut(true);
    let cut_at = Instant::now();
    wait::until("the outage to pass", 10, || (cut_at.elapsed() > Duration::from_millis(5_200)).then_some(()));
    link.set_cut(false);
    server.wait_ready("cam");
    let read = SrtClient::Ffmpeg.capture(&url(server.ports().srt, "read:cam"), H264_AAC).finish(8);
    assert_intact(H264_AAC, &read);
    let after = wait_connection(&server, "the publisher", |row| row["state"] == "publish");
    assert!(after["id"] == before["id"] && after["packetsReceivedLoss"].as_u64() > Some(100), "{after}");
    assert_eq!(server.process.log().matches("publisher joined").count(), 1);
}

#[test]
fn fec_callers_with_a_bare_stream_id() {
    let (_limit, server) = (Deadline::seconds(60), Server::with("srtDefaultAction: publish"));
    let with_fec = |id: &str| url(server.ports().srt, &format!("{id}&packetfilter=fec,cols:4,rows:2"));
    let _publisher = SrtClient::Transmit.publish(&with_fec("live/cam"), H264_AAC);
    server.wait_ready("live/cam");
    let reader = SrtClient::Transmit.capture(&with_fec("read:live/cam"), H264_AAC);
    assert_intact(H264_AAC, &reader.finish(RECORDED_SECONDS));
}

#[test]
fn statistics_show_rate_limit_and_capacity() {
    let (_limit, server) = (Deadline::seconds(60), Server::start());
    let _publisher = SrtClient::Ffmpeg.publish(&url(server.ports().srt, "publish:live/cam"), H264_AAC);
    server.wait_ready("live/cam");
    let _reader = SrtClient::Transmit.capture(&url(server.ports().srt, "read:live/cam:maxbw=1000000"), H264_AAC);
    let has_capacity = |row: &serde_json::Value| row["mbpsLinkCapacity"].as_f64() > Some(0.0);
    wait_connection(&server, "the publisher's estimate", |row| row["state"] == "publish" && has_capacity(row));
    let reader = wait_connection(&server, "the reader's estimate", |row| row["state"] == "read" && has_capacity(row));
    assert_eq!((&reader["mbpsMaxBW"], &reader["usPacketsSendPeriod"]), (&8.0.into(), &1360.0.into()), "{reader}");
    assert!(reader["usSndDuration"].as_u64() > Some(0), "{reader}");
}

#[test]
fn silent_peer_times_out() {
    let (_limit, server) = (Deadline::seconds(60), Server::with("readTimeout: 1h\npathDefaults: {srtIdleTimeout: 2s}"));
    let link = SlowLink::to(server.ports().srt, Duration::ZERO);
    let _publisher = SrtClient::Ffmpeg.publish(&url(link.port, "publish:cam"), H264_AAC);
    server.wait_ready("cam");
    link.set_cut(true);
    server.wait_log(&["publisher left", "timed out"]);
    wait::until("no connections", 10, || connections(&server).is_empty().then_some(()));
}

/// `weft-chaos` has the server's sender, and can refresh its key early. libsrt must follow.
#[test]
fn libsrt_follows_key_refresh() {
    let (_limit, server, port) = (Deadline::seconds(60), Server::start(), ports::udp());
    let listener = format!("srt://127.0.0.1:{port}?mode=listener&passphrase=correct-horse");
    let mut relay = transmit(&listener, &url(server.ports().srt, "publish:cam"));
    relay.wait_output("its connection", 20, |log| log.contains("target connected"));
    let mut command = Command::new(tools::chaos());
    command.args("load -q --bitrate 300k --gop 500ms --duration 2s --readers 1 --json".split(' '));
    command.args([
        "--publish",
        &format!("srt://127.0.0.1:{port}/cam?passphrase=correct-horse&pbkeylen=24&kmrefreshrate=20"),
    ]);
    command.args(["--read", &format!("srt://127.0.0.1:{}/cam", server.ports().srt)]);
    let mut load = Process::start("weft-chaos", command);
    assert!(load.wait(40).success(), "{}", load.log());
    let report: serde_json::Value = serde_json::from_str(&load.log()).unwrap_or_else(|_| panic!("{}", load.log()));
    let endpoint = &report["places"][0];
    assert!(
        endpoint["units"].as_u64() > Some(30) && report["loss"]["corrupt"] == 0 && endpoint["units_lost"] == 0,
        "{report}"
    );
}

#[test]
fn taken_default_port_is_only_a_warning() {
    let _limit = Deadline::seconds(60);
    // If this fails, another program has the port already.
    let _holder = UdpSocket::bind("127.0.0.1:8890");
    let without_address = |ports: &weft_tests::server::Ports| {
        ports.configuration("").replace(&format!("srtAddress: 127.0.0.1:{}\n", ports.srt), "")
    };
    Server::configured(without_address).wait_log(&["WAR", "SRT is off because its port is taken"]);

    let (folder, ports) = (tempfile::tempdir().unwrap(), weft_tests::server::Ports::free());
    let _holder = UdpSocket::bind(("127.0.0.1", ports.srt)).unwrap();
    weft_tests::server::certificate(folder.path());
    assert_eq!(weft_tests::server::launch(folder.path(), &ports.configuration("")).wait(20).code(), Some(3));
}
