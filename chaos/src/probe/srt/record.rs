//! An SRT publisher. It handles the server's loss reports whenever it sends a frame.

use std::io::{self, ErrorKind};
use std::thread;

use bytes::Bytes;
use weft_proto::media::{self, AacConfig, Codec, H264Config, Payload, Track, TrackId};
use weft_proto::srt::{BandwidthOptions, SrtDirection};
use weft_proto::time::ClockRate;
use weft_proto::ts::TsMuxer;

use super::{SrtCall, now};
use crate::probe::h264::Unit;
use crate::probe::sink::{Sink, StreamParams};
use crate::probe::url::Url;
use crate::probe::{ProbeError, aac};

const VIDEO: TrackId = TrackId(0);
const AUDIO: TrackId = TrackId(1);

/// A fixed rate of 128 Mbit/s, so that the measured latency includes no pacing by the publisher.
const BANDWIDTH: BandwidthOptions = BandwidthOptions { max: Some(16_000_000), overhead_percent: None };

/// A publisher's connection.
pub struct SrtSink {
    call: SrtCall,
    muxer: TsMuxer,
}

/// Starts publishing to `url` over SRT.
pub fn record(url: &Url, offer: StreamParams<'_>) -> Result<SrtSink, ProbeError> {
    let video = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    let config = AacConfig { asc: Bytes::from_static(&aac::CONFIG), sample_rate: aac::RATE, channels: 2 };
    let audio = Track { codec: Codec::Aac(config), clock_rate: const { ClockRate::new(aac::RATE).unwrap() } };
    let tracks = [(VIDEO, &video)].into_iter().chain(offer.audio.then_some((AUDIO, &audio)));
    let muxer = TsMuxer::new(tracks).unwrap_or_else(|| unreachable!("MPEG-TS carries H.264"));
    let mut call = SrtCall::open(url, SrtDirection::Send)?;
    call.link.set_bandwidth(BANDWIDTH);
    Ok(SrtSink { call, muxer })
}

impl SrtSink {
    fn send(&mut self, track: TrackId, frames: &[&[u8]], pts: u64, random_access: bool) -> io::Result<()> {
        let payload = Payload::from_frames(frames.iter().map(|frame| Bytes::copy_from_slice(frame)));
        let (pts, mut packets) = (pts as i64, Vec::new());
        if random_access && track == VIDEO {
            self.muxer.tables(&mut packets);
        }
        let unit = media::Unit {
            track,
            pts,
            dts: pts,
            captured: None,
            random_access,
            discardable: false,
            marker: false,
            payload,
        };
        self.muxer.unit(&unit, &mut packets);
        let now = now();
        self.call.link.send(&packets.into(), now.micros() as i64, now);
        self.exchange()
    }

    /// Handles the server's packets, and blocks until the queue is sent.
    fn exchange(&mut self) -> io::Result<()> {
        let mut buffer = [0; 2048];
        loop {
            match self.call.socket.recv(&mut buffer) {
                Ok(count) => self.call.link.handle_datagram(&buffer[..count], now()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.call.transmit(now())?;
                    if !self.call.link.has_queued() {
                        return Ok(());
                    }
                    thread::sleep(self.call.link.next_timeout().since(now()));
                }
                Err(error) => return Err(error),
            }
        }
    }
}

impl Sink for SrtSink {
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()> {
        self.send(VIDEO, unit.nals(), pts, unit.stamp.key)
    }

    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()> {
        self.send(AUDIO, &[frame], pts, true)
    }

    fn maintain(&mut self, _: u64) -> io::Result<()> {
        self.exchange()
    }
}
