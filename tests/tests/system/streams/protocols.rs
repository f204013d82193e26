//! Runs tests of protocol-independent behaviour once for each protocol.

use std::io;
use std::time::{Duration, Instant};

use weft_tests::live::VideoReader;
use weft_tests::process::Process;
use weft_tests::rtsp::Arrival;
use weft_tests::server::Server;
use weft_tests::{ffmpeg, rtmp, rtsp};

/// Generates the tests `NAME::rtsp` and `NAME::rtmp` for each function `NAME<P: Protocol>`.
macro_rules! for_each_protocol {
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            use crate::streams::protocols::{Rtmp, Rtsp};

            #[test]
            fn rtsp() {
                super::$name::<Rtsp>();
            }

            #[test]
            fn rtmp() {
                super::$name::<Rtmp>();
            }
        }
    )+};
}
pub(super) use for_each_protocol;

/// How a test publishes and reads over one protocol, and what it expects of that protocol.
pub(super) trait Protocol {
    type Player: VideoReader;

    const PATH: &str;
    /// The source type that the API reports for a publisher.
    const SOURCE_TYPE: &str;
    /// How long a reader may wait for its first frame.
    const FIRST_FRAME_MAX: Duration;
    /// The status that a reader receives at the end of the stream, if the protocol has one.
    const END_OF_STREAM: Option<&str>;

    fn publish(server: &Server, gop_seconds: u32) -> Process;
    fn play(server: &Server, receive_bytes: Option<usize>) -> Self::Player;
    fn next(player: &mut Self::Player, limit: Instant) -> io::Result<Option<Arrival>>;
    fn assert_publisher_is_refused(server: &Server);

    /// Asserts that the session still responds, if the protocol has a keep-alive request.
    fn assert_alive(_: &mut Self::Player) {}
}

pub(super) struct Rtsp;

impl Protocol for Rtsp {
    type Player = rtsp::Player;

    const PATH: &str = "cam";
    const SOURCE_TYPE: &str = "rtspSession";
    const FIRST_FRAME_MAX: Duration = Duration::from_millis(50);
    const END_OF_STREAM: Option<&str> = None;

    fn publish(server: &Server, gop_seconds: u32) -> Process {
        ffmpeg::publish(server, Self::PATH, gop_seconds)
    }

    fn play(server: &Server, receive_bytes: Option<usize>) -> Self::Player {
        rtsp::Player::start_with(server.rtsp_address(), &server.rtsp(Self::PATH), receive_bytes)
    }

    fn next(player: &mut Self::Player, limit: Instant) -> io::Result<Option<Arrival>> {
        player.next(limit)
    }

    fn assert_publisher_is_refused(server: &Server) {
        assert!(!Self::publish(server, 1).wait(20).success());
    }

    fn assert_alive(player: &mut Self::Player) {
        assert_eq!(player.keep_alive(), 200);
    }
}

pub(super) struct Rtmp;

impl Protocol for Rtmp {
    type Player = rtmp::Player;

    const PATH: &str = "live/cam";
    const SOURCE_TYPE: &str = "rtmpConn";
    /// Four round trips, and this client's own delayed acknowledgements.
    const FIRST_FRAME_MAX: Duration = Duration::from_millis(150);
    const END_OF_STREAM: Option<&str> = Some("NetStream.Play.UnpublishNotify");

    fn publish(server: &Server, gop_seconds: u32) -> Process {
        ffmpeg::publish_rtmp(server, Self::PATH, gop_seconds)
    }

    fn play(server: &Server, receive_bytes: Option<usize>) -> Self::Player {
        rtmp::Player::start_with(server.rtmp_address(), Self::PATH, receive_bytes)
    }

    fn next(player: &mut Self::Player, limit: Instant) -> io::Result<Option<Arrival>> {
        player.next(limit)
    }

    fn assert_publisher_is_refused(server: &Server) {
        let mut publisher = rtmp::Connection::open(server.rtmp_address(), Self::PATH, true, None).unwrap();
        assert_eq!(publisher.wait_accepted(), Err("NetStream.Publish.BadName".into()));
    }
}
