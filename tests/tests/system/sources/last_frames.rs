//! A source's last frames are published, even if they arrive in one read with the end of its stream.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use weft_tests::deadline::Deadline;
use weft_tests::mock::MockServer;
use weft_tests::numbered::{NumberedPublisher, number};
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::wait;

/// A proxy. Once `holds` is set, it collects the origin's output until that ends, and sends it with `trailer` at once.
fn proxy(origin: SocketAddr, holds: Arc<AtomicBool>, trailer: &'static [u8]) -> MockServer {
    MockServer::start(move |mut client, _| {
        let mut origin = TcpStream::connect(origin)?;
        let (mut requests, mut upstream) = (client.try_clone()?, origin.try_clone()?);
        std::thread::spawn(move || io::copy(&mut requests, &mut upstream));
        let (mut held, mut chunk) = (Vec::new(), [0; 4096]);
        while let Ok(count @ 1..) = origin.read(&mut chunk) {
            held.extend_from_slice(&chunk[..count]);
            if !holds.load(Ordering::Relaxed) {
                client.write_all(&std::mem::take(&mut held))?;
            }
        }
        client.write_all(&[&held, trailer].concat())
    })
}

/// Reads until the stream ends, and returns the number of its last frame.
fn last_frame(mut player: Player) -> Option<u32> {
    let limit = Instant::now() + Duration::from_secs(20);
    std::iter::from_fn(|| player.next(limit).ok().flatten()).last().map(|arrival| number(&arrival).1)
}

fn assert_last_frame_arrives(scheme: &str, address: fn(&Server) -> SocketAddr, trailer: &'static [u8]) {
    let _limit = Deadline::seconds(90);
    let (origin, holds) = (Server::with("pathDefaults: {readerHold: 0s}"), Arc::new(AtomicBool::new(false)));
    let publisher = NumberedPublisher::start(origin.rtsp_address(), "live/cam", 1).expect("publish");
    let proxy = proxy(address(&origin), holds.clone(), trailer);
    let source = format!("{scheme}://{}/live/cam", proxy.address());
    let node = Server::with_paths(
        "pathDefaults: {readerHold: 0s}",
        &format!("  cam: {{source: '{source}', rtspTransport: tcp}}\n"),
    );
    node.wait_ready("cam");
    let mut direct = Player::start(origin.rtsp_address(), &origin.rtsp("live/cam"));
    let mut pulled = Player::start(node.rtsp_address(), &node.rtsp("cam"));
    direct.video(10);
    pulled.video(10);

    holds.store(true, Ordering::Relaxed);
    let held_from = publisher.next();
    wait::until("frames for the proxy to hold", 10, || (publisher.next() > held_from + 3).then_some(()));
    drop(publisher);
    let last = last_frame(direct).expect("frames at the origin");
    assert_eq!(last_frame(pulled), Some(last));
}

#[test]
fn rtmp_end_of_stream() {
    assert_last_frame_arrives("rtmp", Server::rtmp_address, b"");
}

#[test]
fn rtsp_malformed_response() {
    assert_last_frame_arrives("rtsp", Server::rtsp_address, b"RTSP/1.0 200 OK\r\nContent-Length: 999999999\r\n\r\n");
}
