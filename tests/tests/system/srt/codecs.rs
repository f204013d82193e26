//! Frames and timestamps survive between SRT and every other protocol, with each SRT client on both sides.

use std::fs;
use std::path::Path;

use weft_proto::media::{Codec, Kind, OpaqueConfig, Payload, Track, TrackId, Unit};
use weft_proto::time::ClockRate;
use weft_tests::clients::Client::{Ffmpeg, Ffmpeg9, GStreamer};
use weft_tests::clients::Transport::{Rtmp, Tcp, Udp};
use weft_tests::clients::{contents, record_track};
use weft_tests::compare::{Tolerance, compare};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, FRAME_RATE, Media, Video};
use weft_tests::process::Process;
use weft_tests::recording::{self, Recording};
use weft_tests::rtc::{Aiortc, ffmpeg_whip};
use weft_tests::server::Server;
use weft_tests::srt::{SrtClient, ffmpeg, url};
use weft_tests::urls::Urls as _;
use weft_tests::{tools, wait};

use super::{H264_AAC, RECORDED_SECONDS, TOLERANCE};

const PATH: &str = "live/cam";
const H265_OPUS: Media = Media::new(Video::H265, Audio::Opus);
const SRT_CLIENTS: [SrtClient; 3] = [SrtClient::Ffmpeg, SrtClient::GStreamer, SrtClient::Transmit];

fn address(server: &Server, action: &str) -> String {
    url(server.ports().srt, &format!("{action}:{PATH}"))
}

fn assert_all_equal(media: Media, file: &Path, read: impl IntoIterator<Item = (String, Recording)>) {
    let original = contents(file);
    let failure = |(name, mut read): (String, Recording)| {
        // ffmpeg follows RTCP's wall clock, which may slew by 0.2 ms a second, and a reader may have waited for others.
        if name == "ffmpeg RTSP" {
            read.video.truncate(4 * FRAME_RATE as usize);
            let end = read.video.last().and_then(|packet| packet.micros);
            read.audio.retain(|packet| packet.micros <= end);
        }
        // GStreamer's RTSP reader aligns the tracks by its own clock.
        let within = if name == "GStreamer RTSP" { Tolerance { offset: 5_000, ..TOLERANCE } } else { TOLERANCE };
        Some(format!("{name}: {}", compare(media, &original, &read, within).err()?))
    };
    let failures: Vec<String> = read.into_iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Publishes over SRT, and reads over RTSP, RTMP and HLS.
fn to_other_protocols(publisher: SrtClient, media: Media, more: impl FnOnce(&Server)) {
    let (_limit, server) = (Deadline::seconds(120), Server::start());
    let _publisher = publisher.publish(&address(&server, "publish"), media);
    server.wait_ready(PATH);
    assert_eq!(server.path(PATH).unwrap()["source"]["type"], "srtConn");
    let captures = [
        ("ffmpeg RTSP", Ffmpeg.capture(&server, Udp, PATH, media)),
        ("GStreamer RTSP", GStreamer.capture(&server, Tcp, PATH, media)),
        ("ffmpeg 9 RTMP", Ffmpeg9.capture(&server, Rtmp, PATH, media)),
        ("ffmpeg 9 HLS", Ffmpeg9.capture_hls(&server, PATH)),
    ];
    more(&server);
    let file = if publisher == SrtClient::GStreamer { media.matroska() } else { media.nut() };
    assert_all_equal(media, &file, captures.map(|(name, capture)| (name.into(), capture.finish(RECORDED_SECONDS))));
}

fn read_with_all_clients(server: &Server, media: Media) {
    server.wait_ready(PATH);
    let captures = SRT_CLIENTS.map(|client| (client, client.capture(&address(server, "read"), media)));
    let read = captures.map(|(client, capture)| (format!("{client:?}"), capture.finish(RECORDED_SECONDS)));
    assert_all_equal(media, &media.nut(), read);
}

#[test]
fn h264_and_aac_from_ffmpeg() {
    to_other_protocols(SrtClient::Ffmpeg, H264_AAC, |server| read_with_all_clients(server, H264_AAC));
}

#[test]
fn h265_and_opus_from_gstreamer() {
    to_other_protocols(SrtClient::GStreamer, H265_OPUS, |_| {});
}

#[test]
fn h264_and_opus_in_cut_packets() {
    to_other_protocols(SrtClient::Transmit, Media::new(Video::H264, Audio::Opus), |server| {
        Aiortc::read(&server.whep(PATH)).wait_played(25, 30);
    });
}

#[test]
fn h265_and_opus_from_rtsp() {
    let (_limit, server) = (Deadline::seconds(120), Server::start());
    let _publisher = Ffmpeg.publish(&server, Tcp, PATH, H265_OPUS);
    server.wait_log(&["tracks synchronized by RTCP sender reports"]);
    read_with_all_clients(&server, H265_OPUS);
}

#[test]
fn h264_and_aac_from_rtmp() {
    let (_limit, server) = (Deadline::seconds(120), Server::start());
    let _publisher = Ffmpeg.publish(&server, Rtmp, PATH, H264_AAC);
    read_with_all_clients(&server, H264_AAC);
}

/// The encoder is live, so an RTSP reader provides the reference.
#[test]
fn h264_and_opus_from_whip() {
    let (_limit, server) = (Deadline::seconds(120), Server::with("webrtcTrackGatherTimeout: 10s"));
    let (_publisher, media) = (ffmpeg_whip(&server.whip(PATH)), Media::new(Video::H264, Audio::Opus));
    server.wait_ready(PATH);
    let reference = Ffmpeg.capture(&server, Tcp, PATH, media);
    server.wait_readers(PATH, 1);
    let read = SrtClient::Ffmpeg.capture(&address(&server, "read"), media).finish(RECORDED_SECONDS);
    let reference = reference.finish(RECORDED_SECONDS);
    let shared = |kind| {
        read.track(kind)
            .iter()
            .filter(|packet| {
                reference.track(kind).iter().any(|sent| sent.data.ends_with(&packet.data[packet.data.len() / 2..]))
            })
            .count()
    };
    assert!(
        shared(Kind::Video) >= 25 && shared(Kind::Audio) >= 50,
        "{} and {}",
        shared(Kind::Video),
        shared(Kind::Audio)
    );
}

/// A transport stream with a numbered KLV item every 100 ms.
pub(crate) fn klv_file(file: &Path, items: u16) {
    let klv =
        OpaqueConfig { kind: Kind::Data, label: "KLV", payload_type: 96, rtpmap: None, fmtp: None, in_band: None };
    let track = Track { codec: Codec::Opaque(klv), clock_rate: ClockRate::VIDEO };
    let key = [6, 0x0e, 0x2b, 0x34, 2, 0x0b, 1, 1, 0x0e, 1, 3, 1, 1, 0, 0, 0];
    let unit = |number: u16| {
        let (payload, pts) = (
            Payload::single(bytes::Bytes::from([&key[..], &[3, 0x41, 1, number as u8]].concat())),
            i64::from(number) * 9_000,
        );
        Unit {
            track: TrackId(0),
            pts,
            dts: pts,
            captured: None,
            random_access: true,
            discardable: false,
            marker: true,
            payload,
        }
    };
    let units: Vec<Unit> = (0..items).map(unit).collect();
    let mut bytes = weft_proto::ts::segment(weft_proto::ts::TsMuxer::new([(TrackId(0), &track)]).unwrap(), &units);
    // ffmpeg keeps the timestamps only of PES packets with the stream id for metadata.
    for at in 0..bytes.len() - 4 {
        if bytes[at..at + 4] == [0, 0, 1, 0xbd] {
            bytes[at + 3] = 0xfc;
        }
    }
    fs::write(file, bytes).unwrap();
}

/// The PTS and DTS of each video frame.
fn video_times(framecrc: &str) -> Vec<[i64; 2]> {
    let times = |line: &str| {
        let mut fields = line.split(',').skip(1).map(|field| field.trim().parse().ok());
        Some([fields.next()??, fields.next()??])
    };
    framecrc.lines().filter(|line| line.matches(',').count() > 4).filter_map(times).collect()
}

/// A pyramid of B-frames defeats a guessed DTS, so the publisher's must be kept. The KLV also goes through RTSP.
#[test]
fn klv_and_decode_times_are_kept() {
    let (_limit, folder) = (Deadline::seconds(120), tempfile::tempdir().unwrap());
    let run = |words: &str| tools::run(ffmpeg(words).current_dir(folder.path()));
    klv_file(&folder.path().join("klv.ts"), 200);
    run("-f lavfi -i testsrc2=size=64x64:rate=25:duration=20 -i klv.ts -map 0 -map 1 -c:d copy -c:v libx265 \
         -preset ultrafast -x265-params log-level=error:bframes=7:b-pyramid=1:rc-lookahead=8:keyint=25:open-gop=0:scenecut=0 sent.ts");
    let sent = video_times(&run("-i sent.ts -map 0:v -c copy -f framecrc -"));
    let server = Server::configured(|ports| {
        format!(
            "{}  copy: {{source: 'rtsp://127.0.0.1:{}/{PATH}?start=whole', sourceOnDemand: yes}}\n",
            ports.configuration(""),
            ports.rtsp
        )
    });
    let mut publisher = ffmpeg(&format!("-re -i sent.ts -map 0 -c copy -f mpegts {}", address(&server, "publish")));
    publisher.current_dir(folder.path());
    let _publisher = Process::start("ffmpeg publishing KLV", publisher);
    server.wait_ready(PATH);
    let readers = [PATH, "copy"].map(|path| {
        let (own, from) = (tempfile::tempdir().unwrap(), url(server.ports().srt, &format!("read:{path}")));
        let mut command =
            ffmpeg(&format!("-analyzeduration 1M -i {from} -map 0:v -c copy -flush_packets 1 -f framecrc frames"));
        record_track(command.current_dir(own.path()), own.path(), "d");
        (Process::start(format!("ffmpeg reading {path}"), command), own)
    });
    for (_, own) in &readers {
        let items = wait::until("30 KLV items", 30, || {
            Some(recording::track(own.path(), "d")).filter(|items| items.len() >= 30)
        });
        for pair in items.windows(2) {
            assert_eq!((pair[1].data.len(), pair[1].data[19]), (20, pair[0].data[19] + 1));
            assert_eq!(pair[1].micros.unwrap() - pair[0].micros.unwrap(), 100_000);
        }
    }
    let read = video_times(&fs::read_to_string(readers[0].1.path().join("frames")).unwrap());
    let relative =
        |times: &[[i64; 2]]| times.iter().map(|pair| pair.map(|time| time - times[0][0])).collect::<Vec<_>>();
    assert!(sent.iter().any(|[dts, pts]| pts - dts > 4 * 3_600), "the encoder did not reorder frames");
    assert!(sent.windows(50).any(|run| relative(run) == relative(&read[..50])), "{read:?}");
}
