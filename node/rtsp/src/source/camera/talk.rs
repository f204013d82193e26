//! Plays a talker's audio on a camera's back channel (ONVIF Streaming Specification section 5.3).
//!
//! The channel has a connection of its own, which exists only while somebody talks: an open one disables the button of
//! some doorbells, and a camera that refuses it still delivers its video.

use std::cell::Cell;
use std::convert::Infallible;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use tokio::sync::{Mutex, OnceCell, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{info, warn};
use url::Url;
use weft_cluster::stream::{Delivery, Join, Start, Times};
use weft_cluster::task::spawn_blocking;
use weft_media::convert::SpeechConverter;
use weft_proto::media::{Codec, Kind, Payload, Track, TrackId, Unit};
use weft_proto::rtp::pack::{PacketSink, pack};
use weft_proto::rtp::{HEADER_BYTES, Header};
use weft_proto::rtsp::StatusCode;
use weft_proto::sdp::SessionDescription;
use weft_serve::camera::{CameraError, CameraResult};
use weft_serve::io::worker::Worker;
use weft_serve::logins::LoginUse;
use weft_serve::pull::{PullContext, SourceEnd, SourceRegistry, without_secrets};
use weft_serve::session::reading::Reading;

use super::super::client::{Client, described};
use super::super::link::TunnelKind;
use super::super::{AttemptError, RtpTransport, setup};
use crate::session::random_u32;

/// How long a talker waits for the previous one to finish, and the open channel for its talker.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);
const TALKER_TIMEOUT: Duration = Duration::from_secs(6);
const TALKER_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The channel is closed after this time without audio.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);

/// How far audio may be sent ahead of real time, and fall behind it before its timestamps jump.
const PACING_TOLERANCE: Duration = Duration::from_millis(200);

const TEARDOWN_TIMEOUT: Duration = Duration::from_secs(1);

const PAYLOAD_BYTES_MAX: usize = 1400;

/// A camera's speaker.
pub(super) struct Speaker {
    /// The context of the stream, with a status of its own.
    pull: PullContext,
    /// Held while the channel exists.
    turn: Mutex<()>,
    state: Cell<SpeakerState>,
    /// Whether the camera says that it has none. It is asked once for each connection of its stream.
    is_missing: OnceCell<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SpeakerState {
    Closed,
    /// It is open, and waits for its talker until this time.
    Waiting(Instant),
    Playing,
}

/// An RTSP session with the back channel. The media that the camera sends in it is discarded.
struct BackChannel {
    client: Client,
    track: Track,
    channel: u8,
    /// The samples in each packet, if the camera needs a certain number.
    packet_samples: Option<usize>,
    /// The header of the next packet.
    header: Header,
    /// When that packet is to be played.
    due: Instant,
    packet: Vec<u8>,
    packets_sent: u64,
}

impl Speaker {
    pub(super) fn new(stream: &PullContext) -> Self {
        let record = SourceRegistry::default().record(&stream.path, &stream.url);
        Self {
            pull: PullContext { record, ..stream.clone() },
            turn: Mutex::default(),
            state: Cell::new(SpeakerState::Closed),
            is_missing: OnceCell::new(),
        }
    }

    pub(super) fn check(&self) -> CameraResult {
        (self.state.get() != SpeakerState::Closed)
            .then(Vec::new)
            .ok_or_else(|| CameraError::Failed("the speaker is closed".into()))
    }

    /// Replies whether the camera describes a back channel. That opens none, so a doorbell's button still works.
    pub(super) async fn find(self: Rc<Self>, reply: oneshot::Sender<CameraResult>) {
        let ask = async || match BackChannel::describe(&self.pull).await {
            Ok((_, session)) => session.sent().len() == session.media.len(),
            Err(failed) => failed.status == Some(StatusCode::OPTION_NOT_SUPPORTED),
        };
        // Such a camera may end the stream for a second connection.
        let is_missing = !self.pull.config.exclusive && *self.is_missing.get_or_init(ask).await;
        let unsupported = CameraError::Unsupported("the camera has no back channel".into());
        let _ = reply.send(if is_missing { Err(unsupported) } else { Ok(Vec::new()) });
    }

    /// Opens the channel, replies, and plays one talker's audio.
    pub(super) async fn serve(self: Rc<Self>, reply: oneshot::Sender<CameraResult>) {
        let pull = &self.pull;
        let waiting = || SpeakerState::Waiting(Instant::now() + TALKER_TIMEOUT);
        // Of several talkers that have been let in, the first to publish wins.
        if matches!(self.state.get(), SpeakerState::Waiting(_)) {
            self.state.set(waiting());
            return drop(reply.send(Ok(Vec::new())));
        }
        let Ok(_turn) = timeout(TURN_TIMEOUT, self.turn.lock()).await else {
            return drop(reply.send(Err(CameraError::Failed("somebody else is talking".into()))));
        };
        let mut channel = match BackChannel::open(pull).await {
            Ok(channel) => channel,
            Err(failed) => {
                let reason = format!("the camera does not take audio: {}", self.explain(&failed.end));
                return drop(reply.send(Err(CameraError::Unsupported(reason))));
            }
        };
        if reply.send(Ok(Vec::new())).is_ok() {
            self.state.set(waiting());
            info!(path = %pull.path, codec = channel.track.codec.label(), "talk started");
            match pull.stop.run_until_cancelled(self.play(&mut channel)).await {
                Some(Err(end)) => warn!(path = %pull.path, "talk failed: {}", self.explain(&end)),
                _ => info!(path = %pull.path, packets = channel.packets_sent, "talk ended"),
            }
            self.state.set(SpeakerState::Closed);
            // A camera drops what it has not played yet.
            sleep_until(channel.due + PACING_TOLERANCE).await;
        }
        let teardown = channel.client.machine.teardown();
        let _ = timeout(TEARDOWN_TIMEOUT, channel.client.ask(teardown)).await;
    }

    /// Describes an error. A camera may repeat the password in it.
    fn explain(&self, end: &SourceEnd) -> String {
        without_secrets(&end.to_string(), &self.pull.url)
    }

    async fn play(&self, channel: &mut BackChannel) -> Result<(), SourceEnd> {
        let pull = &self.pull;
        let opened = pull.fabric.clock().now();
        let talker = tokio::select! {
            talker = self.find_talker() => talker,
            Err(end) = channel.discard_input() => return Err(end),
        };
        let Some(mut reading) = talker else { return Ok(()) };
        self.state.set(SpeakerState::Playing);
        // A source that is pulled on demand would otherwise end with its last reader.
        let _demand = pull.fabric.demand(pull.path.clone(), pull.info()).await;
        let audio = reading.subscription.tracks().iter().find(|(_, track)| track.kind() == Kind::Audio);
        let (id, track) = audio.ok_or_else(|| SourceEnd::Server("the talker sends no audio".into()))?;
        let mut converter = SpeechConverter::new(&track.codec, &channel.track.codec).map_err(SourceEnd::Server)?;
        if let Some(samples) = channel.packet_samples {
            converter.set_frame_samples(samples);
        }
        let mut silent_at = Instant::now() + SILENCE_TIMEOUT;
        let mut keep_alive_at = channel.client.keep_alive_at();
        loop {
            channel.client.ignore_input()?;
            tokio::select! {
                biased;
                () = sleep_until(silent_at) => return Ok(()),
                () = sleep_until(keep_alive_at) => {
                    let options = channel.client.machine.options();
                    channel.client.send(&options);
                    keep_alive_at = channel.client.keep_alive_at();
                }
                () = poll_fn(|cx| if reading.poll_woken(cx) { Poll::Ready(()) } else { Poll::Pending }) => {
                    let (mut batch, frames);
                    batch = reading.read();
                    if batch.is_empty() && reading.subscription.ended().is_some() {
                        return Ok(());
                    }
                    // The log may still have an earlier talker's audio.
                    batch.retain(|delivery| delivery.entry.arrived >= opened);
                    (converter, frames) = convert(converter, batch, id).await?;
                    for (frame, samples) in frames {
                        pull.step("the camera has stopped reading", channel.send(frame, samples)).await?;
                        silent_at = Instant::now() + SILENCE_TIMEOUT;
                    }
                    reading.subscription.ended().inspect(|_| reading.wake());
                }
                exchanged = channel.client.exchange() => exchanged?,
            }
        }
    }

    async fn find_talker(&self) -> Option<Reading> {
        let pull = &self.pull;
        let path = pull.path.talk()?;
        let worker = Worker::current()?;
        let join = Join { from: Start::Everything, times: Times::True, pace: None };
        while matches!(self.state.get(), SpeakerState::Waiting(until) if Instant::now() < until) {
            let handle = pull.fabric.demand(path.clone(), pull.info()).await;
            match handle.and_then(|handle| pull.fabric.subscribe_at(handle.into(), join, worker.gate())) {
                Ok(subscription) => return Some(Reading::new(subscription, &worker)),
                Err(_) => sleep(TALKER_POLL_INTERVAL).await,
            }
        }
        None
    }
}

/// Converts one track's frames off the worker. A damaged frame is skipped.
async fn convert(
    mut converter: SpeechConverter,
    batch: Vec<Delivery>,
    track: TrackId,
) -> Result<(SpeechConverter, Vec<(Bytes, u32)>), SourceEnd> {
    let converting = spawn_blocking(move || {
        let units = batch.iter().map(|it| &it.entry.unit).filter(|unit| unit.track == track);
        let mut frames = Vec::new();
        for frame in units.flat_map(|unit| unit.payload.frames()) {
            let _ = converter.push(&frame.to_bytes(), &mut frames);
        }
        (converter, frames)
    });
    converting.await.map_err(|_| SourceEnd::Server("the talker's audio cannot be decoded".into()))
}

impl BackChannel {
    async fn describe(pull: &PullContext) -> Result<(Client, SessionDescription), AttemptError> {
        let url = Url::parse(&TunnelKind::split(&pull.url).1).map_err(|error| SourceEnd::Server(error.to_string()))?;
        let mut client = Client::connect(pull, &url, LoginUse::Control).await?;
        client.machine.require_back_channel();
        let describe = client.machine.describe();
        let session = described(&pull.step("no answer to DESCRIBE", client.ask(describe)).await?.body)?;
        Ok((client, session))
    }

    async fn open(pull: &PullContext) -> Result<Self, AttemptError> {
        let (mut client, session) = Self::describe(pull).await?;
        client.machine.described(session.control.as_deref());
        let (section, payload_type, track) = choose_format(&session)?;
        // GStreamer's server, which some cameras use, fails unless its own tracks are set up too.
        setup::all(pull, &mut client, &session, RtpTransport::Connection, &mut None).await?;
        let channel = setup::back_channel(pull, &mut client, &session, section).await?;
        // The same server tries to seek to any other position, which a back channel cannot do.
        client.play(pull, Some("npt=now-"), None).await?;
        let sequence = random_u32() as u16;
        let timestamp = random_u32();
        let ssrc = random_u32();
        let header = Header { marker: true, payload_type, sequence, timestamp, ssrc };
        let packet_samples = packet_samples(&session, &track);
        Ok(Self {
            client,
            track,
            channel,
            packet_samples,
            header,
            due: Instant::now(),
            packet: Vec::new(),
            packets_sent: 0,
        })
    }

    async fn discard_input(&mut self) -> Result<Infallible, SourceEnd> {
        loop {
            self.client.ignore_input()?;
            self.client.exchange().await?;
        }
    }

    /// Sends a frame in its time. Cameras have small buffers.
    async fn send(&mut self, frame: Bytes, samples: u32) -> Result<(), SourceEnd> {
        let rate = self.track.clock_rate;
        let now = Instant::now();
        if now > self.due + PACING_TOLERANCE {
            let pause = rate.from_micros((now - self.due).as_micros() as i64) as u32;
            (self.header.timestamp, self.header.marker, self.due) =
                (self.header.timestamp.wrapping_add(pause), true, now);
        } else if self.due > now + PACING_TOLERANCE {
            sleep_until(self.due - PACING_TOLERANCE).await;
        }
        let track = TrackId(0);
        let payload = Payload::single(frame);
        let codec = self.track.codec.clone();
        let unit = Unit {
            track,
            pts: 0,
            dts: 0,
            captured: None,
            random_access: true,
            discardable: false,
            marker: false,
            payload,
        };
        pack(&codec, &unit, PAYLOAD_BYTES_MAX, self);
        self.header.timestamp = self.header.timestamp.wrapping_add(samples);
        self.due += Duration::from_micros(rate.to_micros(samples.into()).unsigned_abs());
        Ok(self.client.link.flush().await?)
    }
}

/// The length of the prefix of an interleaved packet (RFC 2326 section 10.12).
const PREFIX_BYTES: usize = 4;

impl PacketSink for BackChannel {
    fn begin(&mut self, ticks_after: u32) {
        let mut header = [0; HEADER_BYTES];
        Header { timestamp: self.header.timestamp.wrapping_add(ticks_after), ..self.header }.write(&mut header);
        self.packet = [&[b'$', self.channel, 0, 0][..], &header].concat();
    }

    fn put(&mut self, bytes: &[u8]) {
        self.packet.put_slice(bytes);
    }

    fn end(&mut self, marker: bool) {
        let mut packet = std::mem::take(&mut self.packet);
        let length = (packet.len() - PREFIX_BYTES) as u16;
        packet[2..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
        packet[PREFIX_BYTES + 1] |= u8::from(marker) << 7;
        self.client.link.send(packet);
        self.packets_sent += 1;
        (self.header.sequence, self.header.marker) = (self.header.sequence.wrapping_add(1), false);
    }
}

/// Chooses the section, payload type and codec of the back channel. G.711 comes first, because it works everywhere.
fn choose_format(session: &SessionDescription) -> Result<(usize, u8, Track), SourceEnd> {
    let sent = session.sent();
    let sections = session.media.iter().enumerate().filter(|(section, _)| !sent.contains(section));
    let formats = sections.flat_map(|(section, media)| {
        media.choices.iter().map(move |(number, track)| (section, *number, track.clone()))
    });
    let (usable, others): (Vec<_>, Vec<_>) =
        formats.partition(|(_, _, track)| SpeechConverter::can_encode(&track.codec));
    usable.into_iter().min_by_key(|(_, _, track)| !matches!(track.codec, Codec::G711(..))).ok_or_else(|| {
        SourceEnd::Server(match others.first() {
            Some((_, _, track)) => format!("its back channel takes {}: set it to G.711", track.codec.label()),
            None => "it has no back channel".into(),
        })
    })
}

/// Reolink doorbells garble G.711 unless it comes in packets of 1,024 bytes.
fn packet_samples(session: &SessionDescription, track: &Track) -> Option<usize> {
    let is_reolink = session.tool.as_ref().is_some_and(|tool| tool.starts_with("BC Streaming Media"));
    (is_reolink && matches!(track.codec, Codec::G711(..))).then_some(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn back_channel_prefers_g711() {
        let choose = |sections: &str| {
            let video =
                "v=0\r\nm=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\nm=audio 0 RTP/AVP 0\r\na=recvonly\r\n";
            let session = weft_proto::sdp::parse(format!("{video}{sections}").as_bytes()).unwrap();
            choose_format(&session).map(|(section, number, _)| (section, number)).map_err(|end| end.to_string())
        };
        let section =
            |formats: &str, rtpmap: &str| format!("m=audio 0 RTP/AVP {formats}\r\na=rtpmap:{rtpmap}\r\na=sendonly\r\n");
        assert_eq!(choose(&(section("97", "97 L16/16000") + &section("98", "98 PCMA/16000"))), Ok((3, 98)));
        assert_eq!(choose(&section("97 8", "97 G726-32/8000")), Ok((2, 8)));
        assert!(choose(&section("97", "97 G726-32/8000")).is_err_and(|why| why.ends_with("set it to G.711")));
        assert_eq!(choose(&section("98 97", "98 G726-32/8000\r\na=rtpmap:97 L16/16000")), Ok((2, 97)));
        assert_eq!(choose(""), Err("it has no back channel".into()));
    }

    #[test]
    fn reolink_gets_large_packets() {
        let samples = |tool: &str| {
            let session =
                weft_proto::sdp::parse(format!("v=0\r\na=tool:{tool}\r\nm=audio 0 RTP/AVP 0\r\n").as_bytes()).unwrap();
            packet_samples(&session, &session.media[0].track)
        };
        assert_eq!(["BC Streaming Media v202210012022.10.01", "GStreamer"].map(samples), [Some(1024), None]);
    }
}
