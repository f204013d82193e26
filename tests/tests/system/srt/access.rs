//! Stream ids, users, passphrases and rejections; the API, metrics and hooks of a connection.

use std::net::UdpSocket;

use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::srt::{SrtClient, transmit, url};
use weft_tests::{http, ports, wait};

use super::{H264_AAC, RECORDED_SECONDS, assert_intact, connections, wait_connection};

const USERS: &str = "authInternalUsers:
  - {user: joe, pass: secret, permissions: [{action: publish}, {action: read}]}
  - {user: ann, pass: secret, permissions: [{action: read}]}
";

/// Calls with libsrt, and returns the code with which the server rejects it. A relay reads it off the wire.
fn rejection(server: &Server, options: &str) -> u32 {
    let socket = UdpSocket::bind(("127.0.0.1", ports::udp())).unwrap();
    socket.set_read_timeout(Some(std::time::Duration::from_secs(20))).unwrap();
    let own = url(socket.local_addr().unwrap().port(), options);
    let mut client = transmit(&own, &format!("udp://127.0.0.1:{}", ports::udp()));
    let (mut buffer, mut caller) = ([0; 2048], 0);
    loop {
        let (count, from) = socket.recv_from(&mut buffer).expect("a handshake");
        let is_response = from.port() == server.ports().srt;
        caller = if is_response { caller } else { from.port() };
        socket.send_to(&buffer[..count], ("127.0.0.1", if is_response { caller } else { server.ports().srt })).unwrap();
        let kind = u32::from_be_bytes(buffer[36..40].try_into().unwrap());
        if is_response && kind != 1 {
            assert_ne!(kind, u32::MAX, "{options} was accepted");
            client.wait_output("the rejection", 20, |log| log.to_lowercase().contains("reject"));
            return kind - 1000;
        }
    }
}

#[test]
fn refusals_have_codes_and_harm_nobody() {
    let _limit = Deadline::seconds(120);
    let paths = "  cam: {overridePublisher: no}\n  idle:\n  locked: {srtPublishPassphrase: correct-horse}\n";
    let server = Server::configured(|ports| ports.configuration(USERS).replace("  all_others:\n", paths));
    let port = server.ports().srt;
    let _publisher = SrtClient::Ffmpeg.publish(&url(port, "publish:cam:joe:secret"), H264_AAC);
    server.wait_ready("cam");
    let reader = SrtClient::Ffmpeg.capture(&url(port, "#!::r=cam,u=ann,s=secret"), H264_AAC);
    for (options, code, cause) in [
        ("publish:locked:joe:secret&passphrase=wrong-horse", 10, "wrong passphrase"),
        ("publish:locked:joe:secret", 11, "the path requires a passphrase"),
        ("read:cam:joe:secret&passphrase=correct-horse", 11, "the path has none"),
        ("read:cam:joe:secret&packetfilter=fec", 14, "packet filter"),
        ("play:cam", 1400, "malformed stream id"),
        ("read:cam:joe:secret:maxbw=6", 1400, "`maxbw` must be in bytes per second"),
        ("", 1400, "no stream id"),
        ("read:cam", 1401, "authentication required"),
        ("read:cam:joe:wrong", 1401, "authentication failed"),
        ("publish:idle:ann:secret", 1403, "no permission"),
        ("read:unknown:joe:secret", 1404, "unknown"),
        ("read:idle:joe:secret", 1404, "idle"),
        ("publish:cam:joe:secret", 1409, "publisher refused"),
    ] {
        assert_eq!(rejection(&server, options), code, "{options}");
        server.wait_log(&["refused", "SRT", cause]);
    }
    let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
    for length in 0..200 {
        stranger.send_to(&[&[0x80, 0][..], &vec![0xff; length]].concat(), ("127.0.0.1", port)).unwrap();
    }
    assert_intact(H264_AAC, &reader.finish(RECORDED_SECONDS));
    assert!(!server.process.log().contains("horse"));
}

#[test]
fn all_key_sizes_and_key_refresh() {
    let _limit = Deadline::seconds(120);
    let server =
        Server::with("pathDefaults: {srtPublishPassphrase: for-publishers, srtReadPassphrase: for-the-readers}");
    let port = server.ports().srt;
    let streams = [16, 24, 32].map(|size| {
        let options =
            format!("publish:{size}&passphrase=for-publishers&pbkeylen={size}&kmrefreshrate=60&kmpreannounce=20");
        (size, SrtClient::Transmit.publish(&url(port, &options), H264_AAC))
    });
    let readers = streams.each_ref().map(|(size, _)| {
        server.wait_ready(&size.to_string());
        SrtClient::Ffmpeg
            .capture(&url(port, &format!("read:{size}&passphrase=for-the-readers&pbkeylen={size}")), H264_AAC)
    });
    for (reader, (size, _)) in readers.into_iter().zip(&streams) {
        assert_intact(H264_AAC, &reader.finish(RECORDED_SECONDS));
        let is_refreshed =
            |row: &serde_json::Value| row["path"] == *size.to_string() && row["packetsReceivedKM"].as_u64() >= Some(3);
        assert_eq!(wait_connection(&server, "key refreshes", is_refreshed)["packetsReceivedUndecrypt"], 0);
    }
}

#[test]
fn device_stream_ids_and_path_ports() {
    let _limit = Deadline::seconds(120);
    let [inbound, outbound, added] = [(); 3].map(|()| ports::udp());
    let keys = |more: &str| {
        format!(
            "srtPathPorts:\n  - {{address: '127.0.0.1:{inbound}', path: plain}}\n{more}  \
             - {{address: '127.0.0.1:{outbound}', path: plain, action: read}}\n"
        )
    };
    let server = Server::with(&keys(""));
    let _publisher = SrtClient::Ffmpeg.publish(&format!("srt://127.0.0.1:{inbound}"), H264_AAC);
    server.wait_ready("plain");
    let reader = SrtClient::Ffmpeg.capture(&format!("srt://127.0.0.1:{outbound}"), H264_AAC);
    server.wait_readers("plain", 1);
    server
        .rewrite(&server.ports().configuration(&keys(&format!("  - {{address: '127.0.0.1:{added}', path: added}}\n"))));
    wait::until("the new port", 20, || server.api("/v3/config/global/get").json()["srtPathPorts"].get(2).map(drop));
    let port = server.ports().srt;
    for (port, id, path) in [
        (port, "#!::bmd_uuid=1,bmd_name=A B,r=blackmagic,m=publish", "blackmagic"),
        (port, "%23!::m=publish,r=vlc", "vlc"),
        (port, "publish:app#feedbackplay", "app"),
        (added, "anything", "added"),
    ] {
        let _client = transmit(&format!("udp://127.0.0.1:{}", ports::udp()), &url(port, id));
        wait_connection(&server, id, |row| row["path"] == path && row["state"] == "publish");
    }
    assert_intact(H264_AAC, &reader.finish(RECORDED_SECONDS));
}

#[test]
fn listed_measured_and_kicked() {
    let (_limit, metrics) = (Deadline::seconds(120), ports::tcp());
    let server = Server::with(&format!(
        "metrics: yes\nmetricsAddress: 127.0.0.1:{metrics}\nrunOnDisconnect: touch $MTX_CONN_TYPE\n\
         pathDefaults: {{srtLatency: 300ms, runOnRead: touch read-$MTX_READER_TYPE}}"
    ));
    let port = server.ports().srt;
    let _publisher = SrtClient::Ffmpeg.publish(&url(port, "publish:cam&latency=500000"), H264_AAC);
    server.wait_ready("cam");
    let mut reader = transmit(&url(port, "read:cam"), &format!("udp://127.0.0.1:{}", ports::udp()));
    let publishing =
        wait_connection(&server, "received packets", |row| row["packetsReceivedUnique"].as_u64() > Some(0));
    let reading = wait_connection(&server, "acknowledgements", |row| row["packetsReceivedACK"].as_u64() > Some(0));
    assert_eq!([&publishing["msReceiveTsbPdDelay"], &reading["msSendTsbPdDelay"]], [500, 300]);
    let page = http::fetch(([127, 0, 0, 1], metrics).into(), "GET", "/metrics?type=srt_conns", "", 10).unwrap().text();
    for (series, value) in [("ms_send_tsb_pd_delay{", " 300"), ("bytes_mss{", " 1500")] {
        assert!(page.lines().any(|line| line.contains(series) && line.ends_with(value)), "{page}");
    }
    let kick = format!("/v3/srtconns/kick/{}", reading["id"].as_str().unwrap());
    assert_eq!(http::post(server.api_address(), &kick).unwrap().status, 200);
    reader.wait(20);
    wait::until("the hooks", 20, || {
        ["srtConn", "read-srtConn"].iter().all(|file| server.folder().join(file).exists()).then_some(())
    });
    assert_eq!(connections(&server).len(), 1);
}
