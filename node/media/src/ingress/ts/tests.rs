use bytes::Bytes;
use weft_proto::media::{Codec, OpusConfig, Payload, Track, TrackId};
use weft_proto::time::ClockRate;
use weft_proto::ts::TsMuxer;

use super::*;
use crate::testing::{TestFabric, cam, session_info};

const H264_AAC: &[u8] = include_bytes!("../../../../../proto/src/ts/testdata/ffmpeg5_h264_aac.ts");
const HEVC_OPUS: &[u8] = include_bytes!("../../../../../proto/src/ts/testdata/ffmpeg9_hevc_opus.ts");

/// An ingress whose claims succeed at once.
struct Rig {
    node: TestFabric,
    ingress: TsIngress,
    claims: Vec<String>,
}

impl Rig {
    fn new(keys: &str) -> Self {
        let node = TestFabric::start(&format!("paths: {{cam: {{{keys}}}}}"));
        let config = node.config.load();
        let (_, path) = config.paths.iter().next().unwrap();
        let ingress = TsIngress::new(cam(), &path.protocol_keys, node.fabric.clock().now());
        Self { node, ingress, claims: Vec::new() }
    }

    async fn feed(&mut self, bytes: &[u8]) -> Result<(), TsIngressError> {
        let fabric = &self.node.fabric;
        self.ingress.push(bytes, fabric.clock().now());
        while let Some(tracks) = self.ingress.advance(fabric.clock().now())? {
            self.claims.push(labels(&tracks));
            self.ingress.begin(fabric.publish_source(cam(), session_info(), tracks).await.unwrap());
        }
        Ok(())
    }

    async fn feed_in(&mut self, size: usize, bytes: &[u8]) -> Result<(), TsIngressError> {
        for chunk in bytes.chunks(size) {
            self.feed(chunk).await?;
        }
        Ok(())
    }

    fn labels(&self) -> String {
        labels(&self.node.fabric.stream(&cam()).unwrap().tracks().unwrap())
    }

    fn published_bytes(&self) -> u64 {
        self.node.fabric.describe(&cam()).unwrap().inbound_bytes
    }
}

fn labels(tracks: &Tracks) -> String {
    tracks.iter().map(|(_, track)| track.codec.label()).collect::<Vec<_>>().join(", ")
}

#[actix::test]
async fn payload_size_loses_no_frame() {
    let mut demuxer = TsDemuxer::new();
    demuxer.push(H264_AAC);
    demuxer.flush();
    let expected: usize = core::iter::from_fn(|| demuxer.take()).map(|found| found.taken.unit.payload.len()).sum();
    for size in [188, 1_264, 1_316, 65_000] {
        let mut rig = Rig::new("");
        rig.feed_in(size, H264_AAC).await.unwrap();
        rig.ingress.finish(rig.node.fabric.clock().now());
        assert_eq!(rig.claims, ["H264, MPEG-4 Audio"]);
        assert_eq!((rig.published_bytes(), rig.ingress.buffered_bytes()), (expected as u64, 0), "{size}");
        tokio::time::resume();
    }
}

#[actix::test]
async fn changed_tables_need_no_claim() {
    let mut rig = Rig::new("");
    rig.feed_in(1_316, &[H264_AAC, H264_AAC, HEVC_OPUS].concat()).await.unwrap();
    assert_eq!((rig.claims.len(), rig.labels().as_str()), (1, "H265, Opus"));
}

/// A program of two Opus tracks with one frame each. The second has this many channels, or is left out.
fn radio(frame: i64, channels: u8) -> Vec<u8> {
    let opus =
        |channels| Track { codec: Codec::Opus(OpusConfig { channels }), clock_rate: ClockRate::new(48_000).unwrap() };
    let tracks = Tracks::new([2, channels].into_iter().filter(|channels| *channels > 0).map(opus).collect()).unwrap();
    let (mut muxer, mut bytes) = (TsMuxer::new(&tracks).unwrap(), Vec::new());
    muxer.tables(&mut bytes);
    for (track, _) in &tracks {
        let payload = Payload::single(vec![0x78; if track.0 == 0 { 1_000 } else { 1 }].into());
        muxer
            .unit(&Unit { track, pts: frame * 960, dts: frame * 960, payload, ..crate::testing::frame(0) }, &mut bytes);
    }
    // Successive programs must not look like repeated packets.
    bytes.chunks_mut(188).for_each(|packet| packet[3] = packet[3] & 0xf0 | (packet[3] + (frame % 2) as u8 * 8) & 0xf);
    bytes
}

#[actix::test]
async fn flapping_track_spares_the_others() {
    let mut rig = Rig::new("");
    for frame in 0..300 {
        rig.feed(&radio(frame, (frame % 3) as u8)).await.unwrap();
    }
    assert_eq!((rig.claims.len(), rig.published_bytes() / 1_000), (1, 300));
    assert!(rig.published_bytes() % 1_000 < 150, "the flapping track is paused");
}

#[actix::test]
async fn silent_track_is_added_later() {
    let mut demuxer = TsDemuxer::new();
    demuxer.push(H264_AAC);
    let aac = demuxer.tracks().nth(1).flatten().unwrap();
    let opus = Track { codec: Codec::Opus(OpusConfig { channels: 2 }), clock_rate: ClockRate::new(48_000).unwrap() };
    let mut muxer = TsMuxer::new([(TrackId(0), &aac), (TrackId(1), &opus)]).unwrap();
    let mut frame = |track| {
        let (mut bytes, payload) = (Vec::new(), Payload::single(Bytes::from_static(&[0x78, 1, 2])));
        muxer.tables(&mut bytes);
        muxer.unit(&Unit { track: TrackId(track), payload, ..crate::testing::frame(0) }, &mut bytes);
        bytes
    };
    let mut rig = Rig::new("");
    rig.feed(&frame(1)).await.unwrap();
    assert!(rig.claims.is_empty() && rig.ingress.next_timeout().is_some());
    tokio::time::sleep(AUDIO_WAIT).await;
    rig.feed(&[]).await.unwrap();
    assert_eq!((rig.published_bytes(), rig.ingress.next_timeout()), (3, None));
    rig.feed(&frame(0)).await.unwrap();
    assert_eq!((rig.claims.join(" "), rig.labels()), ("Opus".into(), "MPEG-4 Audio, Opus".into()));
}

#[actix::test]
async fn audio_change_before_the_first_keyframe_keeps_the_video() {
    let mut demuxer = TsDemuxer::new();
    demuxer.push(H264_AAC);
    let [video, aac] = [0, 1].map(|index| demuxer.tracks().nth(index).flatten().unwrap());
    let opus = Track { codec: Codec::Opus(OpusConfig { channels: 2 }), clock_rate: aac.clock_rate };
    let (mut muxer, mut bytes) = (TsMuxer::new([(TrackId(0), &video), (TrackId(1), &opus)]).unwrap(), Vec::new());
    muxer.tables(&mut bytes);
    let payload = Payload::single(Bytes::from_static(&[0x78, 1, 2]));
    muxer.unit(&Unit { track: TrackId(1), payload, ..crate::testing::frame(0) }, &mut bytes);
    let mut rig = Rig::new("");
    rig.feed(&bytes).await.unwrap();
    assert!(rig.claims.is_empty() && rig.ingress.buffered_bytes() > 0);
    rig.feed_in(1_316, &H264_AAC.repeat(2)).await.unwrap();
    assert_eq!(rig.claims, ["H264, MPEG-4 Audio"]);
}

#[actix::test]
async fn missing_program_is_reported() {
    let error = Rig::new("mpegtsProgram: 4").feed(H264_AAC).await.unwrap_err();
    assert_eq!(error.to_string(), "`mpegtsProgram` is 4, but the stream has the programs [1]");
}
