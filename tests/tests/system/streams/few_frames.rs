//! Test suites publish one or a few made-up frames, without sender reports, and may leave at once.

use weft_tests::deadline::Deadline;
use weft_tests::publisher::claim_with;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;

const SDP: &str = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\nm=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\n\
    a=fmtp:96 packetization-mode=1;sprop-parameter-sets=Z0LADNkBQZ+fARAAAAMAEAAAAwMg8UKkgA==,aMuDyyA=\r\n\
    a=control:trackID=0\r\nm=audio 0 RTP/AVP 0\r\na=control:trackID=1\r\n";

#[test]
fn every_frame_reaches_a_reader() {
    let _limit = Deadline::seconds(60);
    let server = Server::start();
    for (frames, leaves) in [(1, false), (1, true), (4, false), (4, true)] {
        let path = format!("{frames}-{leaves}");
        let (publisher, _) = claim_with(server.rtsp_address(), &path, SDP).unwrap();
        let mut player = Player::start(server.rtsp_address(), &server.rtsp(&path));
        for n in 0..frames {
            publisher.send_bytes(&[b'$', 0, 0, 13, 0x80, 0x80 | 96, 0, n, 0, n, 0, 0, 0, 0, 0, 1, 5]).unwrap();
        }
        if leaves {
            drop(publisher);
        }
        // The test's player also holds its first frame back, so this counts packets with a marker.
        let limit = std::time::Instant::now() + std::time::Duration::from_secs(8);
        let packets = std::iter::from_fn(|| player.connection.frame(limit).ok()?);
        let ends = packets.filter(|(channel, packet, _)| *channel == 0 && packet[1] & 0x80 != 0);
        assert_eq!(ends.take(frames.into()).count(), usize::from(frames), "{path}");
    }
}
