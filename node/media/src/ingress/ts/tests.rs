use bytes::Bytes;
use weft_proto::media::{Codec, OpusConfig, Payload, Unit};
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
            self.claims.push(tracks.iter().map(|(_, track)| track.codec.label()).collect::<Vec<_>>().join(", "));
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

    fn published_bytes(&self) -> u64 {
        self.node.fabric.describe(&cam()).unwrap().inbound_bytes
    }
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
async fn changed_tables_claim_again() {
    let mut rig = Rig::new("");
    rig.feed_in(1_316, &[H264_AAC, H264_AAC, HEVC_OPUS].concat()).await.unwrap();
    assert_eq!(rig.claims, ["H264, MPEG-4 Audio", "H265, Opus"]);
    let flapping = [H264_AAC, HEVC_OPUS].concat().repeat(10);
    assert_eq!(rig.feed_in(1_316, &flapping).await, Err(TsIngressError::TooManyTrackChanges));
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
    assert_eq!(rig.claims, ["Opus", "MPEG-4 Audio, Opus"]);
}

#[actix::test]
async fn missing_program_is_reported() {
    let error = Rig::new("mpegtsProgram: 4").feed(H264_AAC).await.unwrap_err();
    assert_eq!(error.to_string(), "`mpegtsProgram` is 4, but the stream has the programs [1]");
}
