//! MPEG-TS and RTP that arrive on UDP ports and Unix sockets, and MPEG-TS inside RTSP.

use std::net::UdpSocket;
use std::process::Command;

use tempfile::TempDir;
use weft_tests::clients::Client::{Ffmpeg, Ffmpeg9};
use weft_tests::clients::{Transport, gst_launch};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, QUIET, Video};
use weft_tests::process::Process;
use weft_tests::server::Server;
use weft_tests::{namespace, ports, tools, wait, ways_out};

const H264: Media = Media::new(Video::H264Reordered, Audio::Aac);
const H265: Media = Media::new(Video::H265, Audio::Opus);

/// A source that sees no media starts again, and would then miss the start of a slow sender.
const PATIENT: &str = "readTimeout: 60s";

fn ffmpeg(media: Media, outputs: &str) -> Process {
    let mut command = Command::new(tools::ffmpeg());
    command.args(QUIET).args(["-re", "-i"]).arg(media.nut()).args(outputs.split_ascii_whitespace());
    Process::start("ffmpeg sending", command)
}

/// Muxes `media` into MPEG-TS and passes it to `sink`.
fn gstreamer(media: Media, sink: &str) -> Process {
    let [video, audio] = if media == H264 { ["h264parse", "aacparse"] } else { ["h265parse", "opusparse"] };
    let pipeline = format!(
        "filesrc location={} ! matroskademux name=d d.video_0 ! queue ! {video} config-interval=-1 ! m. \
         d.audio_0 ! queue ! {audio} ! m. mpegtsmux name=m alignment=7 ! clocksync ! {sink}",
        media.matroska().display()
    );
    Process::start("GStreamer sending", gst_launch(&pipeline))
}

/// Filters that repeat the parameter sets. x265 stores an SEI with them, which the original frames lack.
fn in_band(media: Media) -> &'static str {
    if media == H265 { "-bsf:v dump_extra,filter_units=remove_types=39" } else { "-bsf:v dump_extra" }
}

fn wait_socket(file: &str) {
    wait::until(file, 10, || std::fs::metadata(file).ok());
}

fn source_error(node: &Server, path: &str) -> String {
    wait::until(format_args!("an error of {path}"), 5, || {
        node.path(path)?["sourceError"].as_str().filter(|error| !error.is_empty()).map(str::to_owned)
    })
}

fn check_mpegts(media: Media) {
    let (_limit, folder) = (Deadline::seconds(120), TempDir::new().unwrap());
    let ([cut, large, in_rtp, gst], file) = ([(); 4].map(|()| ports::udp()), format!("{}/ts", folder.path().display()));
    // The socket of a killed node is replaced.
    drop(std::os::unix::net::UnixListener::bind(&file).unwrap());
    let node = Server::with_paths(
        PATIENT,
        &format!(
            "  cut: {{source: 'udp://127.0.0.1:{cut}'}}\n  large: {{source: 'udp+mpegts://127.0.0.1:{large}'}}\n  \
             in_rtp: {{source: 'udp://127.0.0.1:{in_rtp}'}}\n  gst: {{source: 'udp://127.0.0.1:{gst}?source=127.0.0.1'}}\n  \
             unix: {{source: 'unix+mpegts://{file}'}}\n"
        ),
    );
    wait::until("the Unix socket", 10, || std::os::unix::net::UnixStream::connect(&file).ok());
    let copy = if media == H265 { format!("-c copy {}", in_band(media)) } else { "-c copy".to_owned() };
    // Datagrams of 1,264 bytes cut TS packets in two. ffmpeg also packs many audio frames into one PES packet.
    let outputs = format!(
        "{copy} -f mpegts -flush_packets 0 udp://127.0.0.1:{cut}?pkt_size=1264 \
         {copy} -f mpegts -flush_packets 0 udp://127.0.0.1:{large}?pkt_size=9400 {copy} -f mpegts unix:{file}"
    );
    let _senders = [
        ffmpeg(media, &outputs),
        gstreamer(
            media,
            &format!(
                "tee name=t ! queue ! udpsink sync=false async=false host=127.0.0.1 port={gst} \
             t. ! queue ! rtpmp2tpay ! udpsink sync=false async=false host=127.0.0.1 port={in_rtp}"
            ),
        ),
    ];
    let paths = ["cut", "large", "in_rtp", "gst", "unix"].map(|path| (path, 0));
    std::thread::scope(|scope| {
        scope.spawn(|| ways_out::assert_unaltered(&node, media, &paths[..1], &[(Ffmpeg9, Some(Transport::Rtmp))]));
        ways_out::assert_readable(&node, media, &paths);
    });
    assert_eq!(node.path("cut").unwrap()["source"]["type"], "mpegtsSource");
}

#[test]
fn mpegts_h264_and_aac() {
    check_mpegts(H264);
}

#[test]
fn mpegts_h265_and_opus() {
    check_mpegts(H265);
}

fn check_rtp(media: Media, [video, audio]: [&str; 2]) {
    let (_limit, folder) = (Deadline::seconds(120), TempDir::new().unwrap());
    let (port, file) = (ports::udp(), format!("{}/rtp", folder.path().display()));
    let sdp = format!(r"v=0\nm=video 0 RTP/AVP 96\na=rtpmap:96 {video}\nm=audio 0 RTP/AVP 97\na=rtpmap:97 {audio}\n");
    let node = Server::with_paths(
        &format!("{PATIENT}\npathDefaults: {{rtpSDP: \"{sdp}\"}}"),
        &format!("  udp: {{source: 'udp+rtp://127.0.0.1:{port}'}}\n  unix: {{source: 'unix+rtp://{file}'}}\n"),
    );
    wait_socket(&file);
    // Both tracks must share one connection, so the test passes the datagrams on to the Unix socket.
    let relay = UdpSocket::bind("127.0.0.1:0").unwrap();
    let filters = in_band(media);
    let to = |port: u16| {
        let url = format!("rtp://127.0.0.1:{port}?rtcpport={port}");
        format!(
            "-map 0:v -c copy {filters} -f rtp -payload_type 96 {url} -map 0:a -c copy -f rtp -payload_type 97 {url} "
        )
    };
    let _sender = ffmpeg(media, &(to(port) + &to(relay.local_addr().unwrap().port())));
    let mut stream = std::os::unix::net::UnixStream::connect(&file).unwrap();
    std::thread::spawn(move || {
        let mut buffer = [0; 2_000];
        while relay
            .recv(&mut buffer)
            .and_then(|length| std::io::Write::write_all(&mut stream, &buffer[..length]))
            .is_ok()
        {}
    });
    for path in ["udp", "unix"] {
        ways_out::wait_synchronized(&node, path);
    }
    // Each of ffmpeg's outputs has its own clock for sender reports.
    ways_out::assert_readable(&node, media, &[("udp", 500_000), ("unix", 500_000)]);
    assert_eq!(node.path("udp").unwrap()["source"]["type"], "rtpSource");
}

#[test]
fn rtp_h264_and_aac() {
    let aac =
        r"MPEG4-GENERIC/48000/1\na=fmtp:97 mode=AAC-hbr;sizelength=13;indexlength=3;indexdeltalength=3;config=1188";
    check_rtp(H264, ["H264/90000", aac]);
}

#[test]
fn rtp_h265_and_opus() {
    check_rtp(H265, ["H265/90000", "opus/48000/2"]);
}

fn check_demuxed(media: Media) {
    let _limit = Deadline::seconds(120);
    let publish =
        |node: &Server, path| gstreamer(media, &format!("rtspclientsink protocols=tcp location={}", node.rtsp(path)));
    let origin = Server::start();
    let _whole = publish(&origin, "whole");
    origin.wait_ready("whole");
    assert_eq!(origin.path("whole").unwrap()["tracks"][0], "MPEG-TS");
    let source = format!("  pulled: {{source: '{}'}}\n", origin.rtsp("whole"));
    let node = Server::with_paths("pathDefaults: {rtspDemuxMpegts: yes}", &source);
    let _pushed = publish(&node, "pushed");
    ways_out::assert_readable(&node, media, &[("pushed", 0), ("pulled", 0)]);
}

#[test]
fn mpegts_in_rtsp_h264_and_aac() {
    check_demuxed(H264);
}

#[test]
fn mpegts_in_rtsp_h265_and_opus() {
    check_demuxed(H265);
}

#[test]
fn mpegts_in_rtp_is_demuxed_on_request() {
    let (_limit, port) = (Deadline::seconds(120), ports::udp());
    let sdp = r"v=0\nm=video 0 RTP/AVP 33";
    let path = format!("  cam: {{source: 'udp+rtp://127.0.0.1:{port}', rtpSDP: \"{sdp}\", rtspDemuxMpegts: yes}}\n");
    let node = Server::with_paths(PATIENT, &path);
    let _sender = ffmpeg(H264, &format!("-c copy -f rtp_mpegts rtp://127.0.0.1:{port}?rtcpport={port}"));
    node.wait_ready("cam");
    assert_eq!(node.path("cam").unwrap()["tracks"][0], "H264");
}

#[test]
fn groups_share_a_port() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(60);
        // The route to one group leads to a second interface, where the group must be joined.
        for arguments in [
            "link add second type veth peer name far",
            "address add 192.0.2.1/24 dev second",
            "link set second up",
            "link set far up",
            "route add 238.0.0.2/32 dev second",
        ] {
            tools::run(Command::new("ip").args(arguments.split(' ')));
        }
        let node = Server::with_paths(
            PATIENT,
            "  first: {source: 'udp://238.0.0.1:1234'}\n  second: {source: 'udp://238.0.0.2:1234'}\n  \
             named: {source: 'udp://238.0.0.2:1234?interface=second&source=192.0.2.1'}\n  \
             other_interface: {source: 'udp://238.0.0.2:1234?interface=lo'}\n  \
             other_sender: {source: 'udp://238.0.0.2:1234?source=192.0.2.9'}\n  \
             no_address: {source: 'udp://192.0.2.77:1234'}\n  no_interface: {source: 'udp://238.0.0.1:1?interface=x'}\n",
        );
        let _senders = [(H264, 1), (H265, 2)]
            .map(|(media, group)| ffmpeg(media, &format!("-c copy -f mpegts udp://238.0.0.{group}:1234")));
        ways_out::assert_unaltered(&node, H264, &[("first", 0)], &[(Ffmpeg, Some(Transport::Tcp))]);
        for path in ["second", "named"] {
            node.wait_ready(path);
            assert_eq!(node.path(path).unwrap()["tracks"], serde_json::json!(["H265", "Opus"]));
        }
        for path in ["other_interface", "other_sender"] {
            assert_eq!(node.path(path).unwrap()["ready"], false, "{path}");
        }
        assert!(source_error(&node, "no_address").ends_with("this node does not have that address"));
        assert!(source_error(&node, "no_interface").contains("this node has no interface `x`"));
    });
}
