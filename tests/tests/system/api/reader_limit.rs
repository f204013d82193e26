//! An RTSP reader counts toward `maxReaders` from SETUP until it leaves.

use std::time::{Duration, Instant};

use weft_proto::rtsp::Transport;
use weft_proto::rtsp::machine::ClientMachine;
use weft_tests::deadline::Deadline;
use weft_tests::publisher::Publisher;
use weft_tests::rtsp::Connection;
use weft_tests::server::Server;

/// Sets up the first track of `cam` over TCP and returns the connection and the status.
pub(super) fn set_up(server: &Server) -> (Connection, u16) {
    let mut reader = Connection::open(server.rtsp_address(), &server.rtsp("cam"), None).unwrap();
    assert!(reader.ask(ClientMachine::describe).unwrap().status.is_success());
    let transport = Transport::parse("RTP/AVP/TCP;unicast;interleaved=0-1").unwrap();
    let status = reader.ask(|machine| machine.setup("trackID=0", &transport)).unwrap().status.code();
    (reader, status)
}

#[test]
fn slot_held_before_play_and_while_paused() {
    let _limit = Deadline::seconds(120);
    let server = Server::with("pathDefaults: {maxReaders: 1, readerHold: 0s}");
    let publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    let (mut first, status) = set_up(&server);
    assert_eq!([status, set_up(&server).1], [200, 453]);
    for step in [ClientMachine::play, ClientMachine::pause, ClientMachine::play] {
        assert_eq!([first.ask(step).unwrap().status.code(), set_up(&server).1], [200, 453]);
    }
    let soon = || Instant::now() + Duration::from_secs(30);
    assert!(first.frame(soon()).unwrap().is_some());
    drop(first);
    server.wait_readers("cam", 0);
    let (mut second, status) = set_up(&server);
    assert_eq!(status, 200);
    drop(publisher);
    assert!(second.frame(soon()).is_err(), "a reader that never plays ends with its stream");
}
