//! Streams with several programs, and the habits of real muxers.

use super::*;
use crate::bitstream::aac::Adts;
use crate::ts::packet::{AdaptationField, PidWriter};
use crate::ts::tables::{registration, section};

const AAC: u8 = 0x0f;

/// Writes a stream by hand.
#[derive(Default)]
struct Feed {
    writers: Vec<PidWriter>,
    bytes: Vec<u8>,
}

impl Feed {
    fn put(&mut self, pid: u16, data: &[u8]) -> &mut Self {
        if !self.writers.iter().any(|writer| writer.pid == pid) {
            self.writers.push(PidWriter::new(pid));
        }
        let writer = self.writers.iter_mut().find(|writer| writer.pid == pid).unwrap();
        writer.write(data, AdaptationField::default(), false, &mut self.bytes);
        self
    }

    fn pat(&mut self, programs: &[(u16, u16)]) -> &mut Self {
        let body: Vec<u8> =
            programs.iter().flat_map(|(number, pid)| [*number, *pid]).flat_map(u16::to_be_bytes).collect();
        self.put(0, &section(0, 1, &body))
    }

    fn pmt(&mut self, (number, pid): (u16, u16), streams: &[(u8, u8, &[u8])]) -> &mut Self {
        let mut body = vec![0xff, 0xff, 0xf0, 0];
        for (stream_type, pid, descriptors) in streams {
            body.extend([*stream_type, 0xe0, *pid, 0xf0, descriptors.len() as u8]);
            body.extend(*descriptors);
        }
        self.put(pid, &section(2, number, &body))
    }

    fn pes(&mut self, pid: u8, pts: Option<u16>, body: &[u8]) -> &mut Self {
        let fields = pts.map_or(vec![0, 0], |pts| vec![0x80, 5, 0x21, 0, 1, (pts >> 7) as u8, (pts << 1) as u8 | 1]);
        let length = (1 + fields.len() + body.len()) as u16;
        self.put(pid.into(), &[&[0, 0, 1, 0xc0][..], &length.to_be_bytes(), &[0x80], &fields, body].concat())
    }

    /// Returns the first byte and the PTS of each unit.
    fn demux(&self, demuxer: &mut TsDemuxer) -> Vec<(u8, i64)> {
        demuxer.push(&self.bytes);
        demuxer.flush();
        let first = |unit: &crate::media::Unit| unit.payload.frames().next().unwrap().slices()[0][0];
        core::iter::from_fn(|| demuxer.take()).map(|found| (first(&found.taken.unit), found.taken.unit.pts)).collect()
    }
}

fn aac(byte: u8) -> Vec<u8> {
    [&Adts::build(2, 48_000, 2, 4).unwrap()[..], &[byte; 4]].concat()
}

#[test]
fn program_is_chosen_by_number() {
    for programs in [[(7, 32), (9, 33)], [(7, 32), (9, 32)]] {
        let mut feed = Feed::default();
        feed.pat(&programs).pmt(programs[0], &[(AAC, 70, &[])]).pmt(programs[1], &[(AAC, 90, &[])]);
        feed.pes(70, Some(0), &aac(7)).pes(90, Some(0), &aac(9));
        for (wanted, byte) in [(None, 7), (Some(7), 7), (Some(9), 9)] {
            assert_eq!(feed.demux(&mut TsDemuxer::for_program(wanted)), [(byte, 0)], "{programs:?}");
        }
        let mut missing = TsDemuxer::for_program(Some(8));
        assert_eq!(feed.demux(&mut missing), []);
        assert_eq!(missing.other_programs(), Some(&[7, 9][..]));
    }
}

#[test]
fn program_is_kept_while_listed() {
    let mut feed = Feed::default();
    feed.pat(&[(9, 33)]).pmt((9, 33), &[(AAC, 90, &[])]);
    for (programs, pts) in [(&[(7, 32), (9, 33)][..], 0), (&[(7, 32)], 1_920)] {
        feed.pat(programs).pmt((7, 32), &[(AAC, 70, &[])]).pes(70, Some(pts), &aac(7)).pes(90, Some(pts), &aac(9));
    }
    assert_eq!(feed.demux(&mut TsDemuxer::new()), [(9, 0), (7, 1_024)]);
}

#[test]
fn pes_without_pts_is_kept() {
    let metadata = [&[0x26, 9, 1, 0, 0xff][..], b"KLVA", &[0, 0x0f]].concat();
    let mut feed = Feed::default();
    feed.pat(&[(1, 32)]).pmt((1, 32), &[(AAC, 70, &[]), (6, 71, &registration(b"KLVA")), (0x15, 72, &metadata)]);
    feed.pes(70, Some(1_920), &aac(1)).pes(70, None, &aac(2)).pes(71, None, &[6; 20]);
    let mut demuxer = TsDemuxer::new();
    assert_eq!(feed.demux(&mut demuxer), [(1, 1_024), (2, 2_048), (6, 1_920)]);
    assert_eq!((demuxer.take_dropped(), demuxer.tracks().flatten().count()), (0, 3));
}

#[test]
fn packed_aac_frames_get_even_times() {
    let mut feed = Feed::default();
    let frames: Vec<u8> = (0..16).flat_map(aac).collect();
    feed.pat(&[(1, 32)]).pmt((1, 32), &[(AAC, 70, &[])]).pes(70, Some(0), &frames).pes(70, Some(30_720), &frames);
    let expected: Vec<(u8, i64)> = (0..32).map(|frame| (frame % 16, i64::from(frame) * 1_024)).collect();
    assert_eq!(feed.demux(&mut TsDemuxer::new()), expected);
}

#[test]
fn scte35_is_no_track_beside_latm() {
    let latm = |byte| crate::ts::latm::element(&[0x11, 0x90], &[byte; 4]).unwrap();
    let mut feed = Feed::default();
    feed.pat(&[(1, 32)]).pmt((1, 32), &[(0x86, 69, &registration(b"CUEI")), (0x11, 70, &[])]);
    feed.pes(70, Some(0), &latm(1)).put(69, &section(0xfc, 0, &[0; 12])).pes(70, Some(1_920), &latm(2));
    let mut demuxer = TsDemuxer::new();
    assert_eq!(feed.demux(&mut demuxer), [(1, 0), (2, 1_024)]);
    assert_eq!(demuxer.tracks().len(), 1);
    assert_eq!(demuxer.take_foreign(), None);
}
