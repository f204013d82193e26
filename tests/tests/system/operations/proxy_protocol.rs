//! The PROXY protocol supplies the client's address, but only from trusted proxies.

use std::io::{self, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, rtmp, rtsp, wait};

/// Starts a proxy for one client that sends `header` before the client's data.
fn proxy(to: SocketAddr, header: &'static [u8]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("bind a free port");
    let address = listener.local_addr().expect("a bound port has an address");
    std::thread::spawn(move || {
        let (client, _) = listener.accept().expect("accept the client");
        let mut server = TcpStream::connect(to).expect("connect to the server");
        server.write_all(header).expect("write to the server");
        let mut back = (server.try_clone().expect("clone a socket"), client.try_clone().expect("clone a socket"));
        let responses = std::thread::spawn(move || io::copy(&mut back.0, &mut back.1));
        let _ = io::copy(&mut &client, &mut server);
        let _ = server.shutdown(Shutdown::Both);
        let _ = responses.join();
    });
    address
}

const USERS: &str = "authInternalUsers: [{user: any, ips: [127.0.0.1, 203.0.113.7], permissions: [{action: api}, \
                     {action: publish}, {action: read}]}]";

const V1_HEADER: &[u8] = b"PROXY TCP4 203.0.113.7 192.0.2.1 56324 1935\r\n";
const V2_HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\x00\x0c\xcb\x00\x71\x07\xc0\x00\x02\x01\xdc\x04\x07\x8f";

fn remote_addresses(server: &Server, list: &str) -> Vec<String> {
    let list = server.api(list).json();
    let items = list["items"].as_array().cloned().unwrap_or_default();
    items.iter().filter_map(|item| item["remoteAddr"].as_str().map(str::to_owned)).collect()
}

#[test]
fn trusted_proxy_header_is_used() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(&format!("{USERS}\nrtmpTrustedProxies: [127.0.0.1]\nrtspTrustedProxies: [127.0.0.0/8]"));
    // A connection without a header keeps its own address, even if that address is trusted.
    let _publisher = ffmpeg::publish(&server, "live/cam", 1);
    server.wait_ready("live/cam");
    let mut over_rtmp = rtmp::Player::start(proxy(server.rtmp_address(), V1_HEADER), "live/cam");
    let mut over_rtsp = rtsp::Player::start(proxy(server.rtsp_address(), V2_HEADER), &server.rtsp("live/cam"));
    over_rtmp.video(10);
    over_rtsp.video(10);
    for list in ["/v3/rtmpconns/list", "/v3/rtspconns/list"] {
        wait::until("the client's address", 10, || {
            remote_addresses(&server, list).contains(&"203.0.113.7:56324".to_owned()).then_some(())
        });
    }
    assert!(remote_addresses(&server, "/v3/rtspconns/list").iter().any(|address| address.starts_with("127.0.0.1:")));
    server.wait_log(&["sent no PROXY header", "`rtspProxyHeader` to `required` or `never`"]);
}

#[test]
fn required_header_closes_other_connections() {
    let _limit = Deadline::seconds(60);
    let server = Server::with(&format!("{USERS}\nrtspTrustedProxies: [127.0.0.1]\nrtspProxyHeader: required"));
    assert!(Publisher::start(server.rtsp_address(), "cam").is_err());
    server.wait_log(&["sent no PROXY header", "`rtspProxyHeader` requires"]);
    let _publisher = Publisher::start(proxy(server.rtsp_address(), V1_HEADER), "cam").unwrap();
    assert_eq!(remote_addresses(&server, "/v3/rtspconns/list"), ["203.0.113.7:56324"]);
}

#[test]
fn untrusted_proxy_header_is_rejected() {
    let _limit = Deadline::seconds(60);
    let server = Server::with("rtmpTrustedProxies: [10.0.0.0/8]");
    let mut untrusted = TcpStream::connect(server.rtmp_address()).expect("connect to the server");
    untrusted.write_all(&[V1_HEADER, &[3; 1537]].concat()).expect("write to the server");
    server.wait_log(&["RTMP connection ended", "handshake"]);
    assert!(remote_addresses(&server, "/v3/rtmpconns/list").is_empty());
}
