use super::*;
use crate::bitstream::testdata::*;
use crate::media::H264Config;
use crate::rtmp::{Action, ChunkReader, Outcome, ServerMachine};
use crate::time::ClockRate;

const NOW: Now = Now::from_micros(1_000_000);

/// Replays the bytes that an encoder sent after the handshake. Returns the receiver, the path and the query.
fn replay(bytes: &[u8], portion: usize) -> (Receiver, String, String) {
    let (mut reader, mut machine, mut receiver) = (ChunkReader::new(), ServerMachine::new(), Receiver::new());
    reader.allow_media();
    let mut requested = (String::new(), String::new());
    for portion in bytes.chunks(portion) {
        reader.buffer().extend_from_slice(portion);
        while let Some(message) = reader.next().unwrap() {
            let mut actions = Vec::new();
            machine.message(message, &mut actions).unwrap();
            for action in actions {
                match action {
                    Action::Publish { pending, path, query } => {
                        requested = (path, query);
                        machine.answer(&pending, Outcome::Accepted, &mut Vec::new());
                    }
                    Action::Media(media) => receiver.media(media, NOW).unwrap(),
                    _ => {}
                }
            }
        }
    }
    (receiver, requested.0, requested.1)
}

fn labels(tracks: &Tracks) -> Vec<&'static str> {
    tracks.iter().map(|(_, track)| track.codec.label()).collect()
}

/// Returns `(pts, dts, random access)` for each unit of a track.
fn units(receiver: &mut Receiver, track: u8) -> Vec<(i64, i64, bool)> {
    let mut all = Vec::new();
    while let Some(ReceivedUnit { unit, .. }) = receiver.take() {
        if unit.track == TrackId(track) {
            all.push((unit.pts, unit.dts, unit.random_access));
        }
    }
    all
}

macro_rules! golden {
    ($name:literal) => {
        include_bytes!(concat!("../testdata/", $name, ".bin"))
    };
}

#[test]
fn ffmpeg_capture_with_b_frames() {
    for portion in [1, 700, 100_000] {
        let (mut receiver, path, query) = replay(golden!("ffmpeg5_h264_aac"), portion);
        assert_eq!((path.as_str(), query.as_str()), ("live/cam", "user=me&pass=p%40ss"));
        assert!(receiver.is_ready(NOW));
        let tracks = receiver.begin().unwrap();
        assert_eq!(labels(&tracks), ["H264", "MPEG-4 Audio"]);
        let video = units(&mut receiver, 0);
        assert_eq!(video.len(), 15);
        assert!(video[0].2 && video.iter().filter(|unit| unit.2).count() == 2, "{video:?}");
        assert!(video.windows(2).all(|pair| pair[1].1 - pair[0].1 == 3600), "{video:?}");
        assert!(video.iter().any(|unit| unit.0 > unit.1 + 3600), "{video:?}");
        let mut shown: Vec<i64> = video.iter().map(|unit| unit.0).collect();
        shown.sort_unstable();
        assert!(shown.windows(2).all(|pair| pair[1] - pair[0] == 3600), "{shown:?}");
    }
}

#[test]
fn audio_timestamps_are_sample_accurate() {
    let (mut receiver, ..) = replay(golden!("ffmpeg5_h264_aac"), 1000);
    let tracks = receiver.begin().unwrap();
    assert_eq!(tracks.get(TrackId(1)).unwrap().clock_rate, ClockRate::new(48_000).unwrap());
    let audio = units(&mut receiver, 1);
    assert!(audio.len() > 25 && audio.windows(2).all(|pair| pair[1].0 - pair[0].0 == 1024), "{audio:?}");
    let (mut receiver, path, _) = replay(golden!("ffmpeg5_mp3"), 1000);
    assert_eq!((path.as_str(), receiver.is_ready(NOW)), ("radio", true));
    assert_eq!(labels(&receiver.begin().unwrap()), ["MPEG-1/2 Audio"]);
    let audio = units(&mut receiver, 0);
    assert!(audio.windows(2).all(|pair| (2350..=2352).contains(&(pair[1].0 - pair[0].0))), "{audio:?}");
}

#[test]
fn ffmpeg_9_enhanced_codecs() {
    let (mut receiver, ..) = replay(golden!("ffmpeg9_hevc_opus"), 1000);
    assert!(receiver.is_ready(NOW));
    assert_eq!(labels(&receiver.begin().unwrap()), ["H265", "Opus"]);
    let video = units(&mut receiver, 0);
    assert!(video.len() == 15 && video[0].2 && video.iter().any(|unit| unit.0 > unit.1), "{video:?}");
    let (mut receiver, ..) = replay(golden!("ffmpeg9_av1_flac"), 1000);
    assert!(receiver.is_ready(NOW));
    let tracks = receiver.begin().unwrap();
    assert_eq!(labels(&tracks), ["AV1", "FLAC"]);
    assert!(matches!(&tracks.get(TrackId(1)).unwrap().codec, Codec::Flac(flac) if flac.bit_depth == 16));
    assert_eq!(units(&mut receiver, 0).len(), 15);
    let (mut receiver, ..) = replay(golden!("ffmpeg9_vp9_ac3"), 1000);
    assert_eq!(labels(&receiver.begin().unwrap()), ["VP9", "AC3"]);
    let audio = units(&mut receiver, 1);
    assert!(audio.windows(2).all(|pair| pair[1].0 - pair[0].0 == 1536), "{audio:?}");
}

#[test]
fn multiple_video_and_audio_tracks() {
    let (mut receiver, ..) = replay(golden!("ffmpeg9_multitrack"), 1000);
    let tracks = receiver.begin().unwrap();
    assert_eq!(labels(&tracks), ["H264", "H264", "MPEG-4 Audio", "MPEG-4 Audio"]);
    let rates: Vec<u32> = tracks.iter().map(|(_, track)| track.clock_rate.hertz()).collect();
    assert_eq!(rates, [90_000, 90_000, 48_000, 44_100]);
    let (mut first, mut second) = (0, 0);
    while let Some(ReceivedUnit { unit, .. }) = receiver.take() {
        first += u32::from(unit.track == TrackId(0));
        second += u32::from(unit.track == TrackId(1));
    }
    assert_eq!((first, second), (15, 15));
}

#[test]
fn gstreamer_capture_is_parsed() {
    let (mut receiver, path, _) = replay(golden!("gstreamer_h264_aac"), 1000);
    assert_eq!(path, "live/cam");
    assert!(receiver.is_ready(NOW));
    assert_eq!(labels(&receiver.begin().unwrap()), ["H264", "MPEG-4 Audio"]);
    assert_eq!(units(&mut receiver, 0).len(), 15);
}

#[test]
fn corrupted_captures_do_not_panic() {
    let bytes = golden!("ffmpeg9_multitrack");
    for at in (0..bytes.len()).step_by(37) {
        let mut damaged = bytes.to_vec();
        damaged[at] ^= 1 << (at % 8);
        let (mut reader, mut machine, mut receiver) = (ChunkReader::new(), ServerMachine::new(), Receiver::new());
        reader.allow_media();
        reader.buffer().extend_from_slice(&damaged);
        while let Ok(Some(message)) = reader.next() {
            let mut actions = Vec::new();
            let _ = machine.message(message, &mut actions);
            for action in actions {
                match action {
                    Action::Publish { pending, .. } => machine.answer(&pending, Outcome::Accepted, &mut Vec::new()),
                    Action::Media(media) => _ = receiver.media(media, NOW),
                    _ => {}
                }
            }
        }
        receiver.begin();
        while receiver.take().is_some() {}
    }
}

fn g711(byte: u8) -> MessageBody {
    Bytes::from(vec![0x72, byte, byte, byte]).into()
}

#[test]
fn waits_for_tracks_without_metadata() {
    let mut receiver = Receiver::new();
    receiver.media(MediaMessage::Audio(0, g711(1)), NOW).unwrap();
    assert!(!receiver.is_ready(NOW), "a video track may still arrive");
    assert_eq!(receiver.deadline(), Some(NOW.after(GATHER)));
    assert!(receiver.is_ready(NOW.after(GATHER)));
    assert_eq!(labels(&receiver.begin().unwrap()), ["G711"]);
}

#[test]
fn late_track_triggers_restart() {
    let (mut receiver, ..) = replay(golden!("ffmpeg5_mp3"), 1000);
    receiver.begin().unwrap();
    while receiver.take().is_some() {}
    let config: MessageBody = Bytes::from_static(&[0x17, 0, 0, 0, 0]).into();
    receiver.media(MediaMessage::Video(700, config), NOW).unwrap();
    assert!(!receiver.take_stale(), "the video parameters are still unknown");
    let (other, ..) = replay(golden!("ffmpeg5_h264_aac"), 1000);
    let Some(Track { codec: Codec::H264(H264Config { sps, pps }), .. }) =
        other.inputs.iter().find_map(|input| input.track())
    else {
        panic!("a video track")
    };
    let mut nals = vec![0x17, 1, 0, 0, 0];
    for nal in sps.iter().chain(&pps).map(|set| &set[..]).chain([&[0x65, 0x88, 0x84, 0][..]]) {
        nals.extend((nal.len() as u32).to_be_bytes());
        nals.extend(nal);
    }
    receiver.media(MediaMessage::Video(700, Bytes::from(nals).into()), NOW).unwrap();
    assert!(receiver.take_stale());
    assert!(receiver.take().is_none(), "units are buffered until the restart");
    assert!(receiver.is_ready(NOW));
    assert_eq!(labels(&receiver.begin().unwrap()), ["H264", "MPEG-1/2 Audio"]);
    assert_eq!(units(&mut receiver, 0).len(), 1);
}

#[test]
fn invalid_nal_length_drops_one_frame() {
    let (mut receiver, ..) = replay(golden!("ffmpeg5_h264_aac"), 1000);
    receiver.begin().unwrap();
    while receiver.take().is_some() {}
    let bad_length: MessageBody = Bytes::from_static(&[0x27, 1, 0, 0, 0, 0, 0, 0x40, 0, 0x41, 1, 2]).into();
    receiver.media(MediaMessage::Video(700, bad_length), NOW).unwrap();
    assert_eq!((receiver.take_dropped(), receiver.take().is_none()), (1, true));
}

#[test]
fn unsupported_codec_is_reported_once() {
    let mut receiver = Receiver::new();
    for _ in 0..3 {
        receiver.media(MediaMessage::Audio(0, Bytes::from_static(&[0xb2, 1, 2]).into()), NOW).unwrap();
    }
    assert_eq!((receiver.take_foreign(), receiver.take_foreign()), (Some(TagCodec::Old(11)), None));
}

#[test]
fn aggregate_is_split_into_tags() {
    let mut receiver = Receiver::new();
    let part = |timestamp: u8, byte: u8| {
        [&[8, 0, 0, 4, 0, 0, timestamp, 0, 0, 0, 0][..], &[0x72, byte, byte, byte], &[0, 0, 0, 15]].concat()
    };
    let body = [part(10, 1), part(20, 2)].concat();
    receiver.media(MediaMessage::Aggregate(1000, Bytes::from(body).into()), NOW).unwrap();
    receiver.begin().unwrap();
    let micros: Vec<i64> = units(&mut receiver, 0).into_iter().map(|unit| unit.0 * 125).collect();
    assert_eq!(micros, [1_000_000, 1_010_000]);
}

#[test]
fn malformed_messages_are_dropped_and_counted() {
    let (mut receiver, ..) = replay(golden!("ffmpeg5_h264_aac"), 1000);
    receiver.begin().unwrap();
    while receiver.take().is_some() {}
    let audio = |bytes: &'static [u8]| MediaMessage::Audio(700, Bytes::from_static(bytes).into());
    let video = |bytes: &'static [u8]| MediaMessage::Video(700, Bytes::from_static(bytes).into());
    let data = |bytes: &'static [u8]| MediaMessage::Data(700, Bytes::from_static(bytes).into());
    let ended = Err(ReceiverError::Tag(TagError::Ended));
    for short in [audio(&[0xaf]), video(&[0x17]), video(&[0x17, 1]), video(&[0x27, 1, 0, 0]), audio(&[0x95, 0x11])] {
        assert_eq!((receiver.media(short, NOW), receiver.take_dropped()), (ended, 1));
    }
    // ffmpeg's output for a timecode track, and metadata that is truncated in the middle of a value.
    for odd in [data(&[0, 1, 0xe2, 0x40]), data(b"\x02\0\x0aonMetaData\x03\0\x05width\0\x40")] {
        let parsed = receiver.media(odd, NOW);
        assert!(matches!(parsed, Err(ReceiverError::Metadata(_))), "{parsed:?}");
        assert_eq!(receiver.take_dropped(), 1);
    }
    receiver.media(audio(&[0xaf, 1, 0x21, 0x10]), NOW).unwrap();
    assert_eq!((receiver.take_stale(), units(&mut receiver, 1).len()), (false, 1), "later messages are accepted");
}

#[test]
fn aggregate_survives_truncated_tag() {
    let mut receiver = Receiver::new();
    let part = |body: &[u8]| {
        [&[8, 0, 0, body.len() as u8, 0, 0, 0, 0, 0, 0, 0][..], body, &[0, 0, 0, 11 + body.len() as u8]].concat()
    };
    let whole = [part(&[0x72, 1, 1, 1]), part(&[0xaf]), part(&[0x72, 2, 2, 2])].concat();
    let bad_length = [&whole[..], &[8, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 1]].concat();
    let ended = Err(ReceiverError::Tag(TagError::Ended));
    for (body, dropped) in [(whole, 1), (bad_length, 2)] {
        assert_eq!(receiver.media(MediaMessage::Aggregate(0, Bytes::from(body).into()), NOW), ended);
        assert_eq!(receiver.take_dropped(), dropped);
    }
    receiver.begin().unwrap();
    assert_eq!(units(&mut receiver, 0).len(), 4);
}

/// Builds an H.264 video message with a start code before each NAL unit.
fn byte_stream(head: &[u8], nals: &[&[u8]], start_code: &[u8]) -> MediaMessage {
    let body = nals.iter().fold(head.to_vec(), |body, nal| [&body[..], start_code, nal].concat());
    MediaMessage::Video(0, Bytes::from(body).into())
}

#[test]
fn annex_b_frames_are_accepted() {
    let (sps, pps) = (hex(H264_SPS_HIGH), hex(H264_PPS_HIGH));
    let (key, other) = ([0x65, 0x88, 0x84, 0x11], [0x41, 0x9a, 0x22, 0x33]);
    let (config, first, next) = ([0x17, 0, 0, 0, 0], [0x17, 1, 0, 0, 0], [0x27, 1, 0, 0, 0]);
    for start_code in [&[0, 0, 0, 1][..], &[0, 0, 1]] {
        let alone = vec![byte_stream(&first, &[&sps, &pps, &key], start_code)];
        let configured =
            vec![byte_stream(&config, &[&sps, &pps], start_code), byte_stream(&first, &[&key], start_code)];
        for begin in [alone, configured] {
            let mut receiver = Receiver::new();
            for media in begin.into_iter().chain([byte_stream(&next, &[&other], start_code)]) {
                receiver.media(media, NOW).unwrap();
            }
            let tracks = receiver.begin().unwrap();
            let expected = H264Config { sps: vec![sps.clone()], pps: vec![pps.clone()] };
            assert_eq!(tracks.get(TrackId(0)).unwrap().codec, Codec::H264(expected));
            let mut frames = Vec::new();
            while let Some(ReceivedUnit { unit, .. }) = receiver.take() {
                frames.push(unit.payload.frames().map(|frame| frame.to_bytes()).collect::<Vec<_>>());
            }
            assert_eq!(
                frames,
                [vec![sps.clone(), pps.clone(), Bytes::copy_from_slice(&key)], vec![Bytes::copy_from_slice(&other)]]
            );
            assert_eq!(receiver.take_dropped(), 0);
        }
    }
}

#[test]
fn length_is_not_mistaken_for_start_code() {
    let (mut receiver, ..) = replay(golden!("ffmpeg5_h264_aac"), 1000);
    receiver.begin().unwrap();
    while receiver.take().is_some() {}
    let slice = [&[0x41, 0x9a][..], &[0x55; 0x13e]].concat();
    let whole = [&[0x27, 1, 0, 0, 0, 0, 0, 1, 0x40][..], &slice].concat();
    receiver.media(MediaMessage::Video(700, Bytes::from(whole.clone()).into()), NOW).unwrap();
    assert_eq!(receiver.take().unwrap().unit.payload.len(), 0x140);
    receiver.media(MediaMessage::Video(740, Bytes::from(whole).slice(..100).into()), NOW).unwrap();
    assert_eq!((receiver.take_dropped(), receiver.take().is_none()), (1, true), "a truncated frame is not Annex B");
}

#[test]
fn frames_after_a_change_wait_for_the_new_tracks() {
    let mut receiver = Receiver::new();
    let send = |receiver: &mut Receiver, millis, body: &'static [u8]| {
        receiver.media(MediaMessage::Audio(millis, Bytes::from_static(body).into()), NOW).unwrap();
    };
    send(&mut receiver, 0, &[0xaf, 0, 0x11, 0x90]);
    receiver.begin().unwrap();
    // A frame at 48 kHz, a new header, and a frame at 8 kHz arrive in one read.
    for body in [&[0xaf, 1, 7][..], &[0xaf, 0, 0x15, 0x88], &[0xaf, 1, 7]] {
        send(&mut receiver, 1_000, body);
    }
    assert_eq!((units(&mut receiver, 0), receiver.take_stale()), (vec![(48_000, 48_000, true)], true));
    receiver.begin().unwrap();
    assert_eq!(units(&mut receiver, 0), [(8_000, 8_000, true)]);
}
