//! RTSP publisher: OPTIONS, ANNOUNCE, SETUP and RECORD, followed by media.

use std::io::{self, Read, Write};
use std::net::UdpSocket;
use std::time::{Duration, SystemTime};

use weft_proto::time::{NtpTime, WallClock};

use super::super::ProbeError;
use super::super::h264::Unit;
use super::super::rtp::{Packer, PacketBuf};
use super::super::session::Keepalive;
use super::super::sink::{Sink, StreamParams};
use super::super::url::{Transport, Url};
use super::client::Client;
use super::{play, sdp};
use crate::probe::stream::Stream;

/// The publisher fails if the server accepts no data for this long.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// A publisher's connection.
pub struct RtspSink {
    control: Stream,
    keepalive: Keepalive,
    keepalive_ns: u64,
    video: RtspTrack,
    audio: Option<RtspTrack>,
}

struct RtspTrack {
    packer: Packer,
    packets: PacketBuf,
    sockets: Option<(UdpSocket, UdpSocket)>,
    report_channel: u8,
    last_pts: u64,
}

/// Starts publishing to `url` over RTSP.
pub fn record(url: &Url, transport: Transport, offer: StreamParams<'_>) -> Result<RtspSink, ProbeError> {
    announce(url, transport, offer)?.record()
}

/// A publisher whose tracks are set up.
pub(crate) struct AnnouncedStream {
    client: Client,
    video: RtspTrack,
    audio: Option<RtspTrack>,
}

/// Performs the setup requests that precede RECORD.
pub(crate) fn announce(
    url: &Url,
    transport: Transport,
    offer: StreamParams<'_>,
) -> Result<AnnouncedStream, ProbeError> {
    let mut client = Client::connect(url)?;
    let url = client.url().to_owned();
    client.request("OPTIONS", &url, "", "")?;
    client.request("ANNOUNCE", &url, "Content-Type: application/sdp\r\n", &sdp::describe(offer))?;
    let video = setup(&mut client, &format!("{url}/trackID=0"), transport, 0)?;
    let audio = match offer.audio {
        true => Some(setup(&mut client, &format!("{url}/trackID=1"), transport, 2)?),
        false => None,
    };
    Ok(AnnouncedStream { client, video, audio })
}

impl AnnouncedStream {
    /// Sends RECORD, which claims the path.
    pub(crate) fn record(self) -> Result<RtspSink, ProbeError> {
        let Self { mut client, video, audio } = self;
        let url = client.url().to_owned();
        client.request("RECORD", &url, "Range: npt=0-\r\n", "")?;
        let (control, keepalive, _) = client.into_parts();
        control.socket().set_write_timeout(Some(WRITE_TIMEOUT)).map_err(ProbeError::io("set timeout"))?;
        Ok(RtspSink { control, keepalive, keepalive_ns: super::super::clock::now_ns(), video, audio })
    }
}

fn setup(client: &mut Client, track: &str, transport: Transport, channel: u8) -> Result<RtspTrack, ProbeError> {
    let sockets = match transport {
        Transport::Tcp => {
            let header =
                format!("Transport: RTP/AVP/TCP;unicast;interleaved={channel}-{};mode=record\r\n", channel + 1);
            client.request("SETUP", track, &header, "")?;
            None
        }
        Transport::Udp => {
            let pair = client.udp_pair()?;
            let port = pair.0.local_addr().map_err(ProbeError::io("bind"))?.port();
            let header = format!("Transport: RTP/AVP;unicast;client_port={port}-{};mode=record\r\n", port + 1);
            let response = client.request("SETUP", track, &header, "")?;
            play::connect(client, &response, &pair)?;
            Some(pair)
        }
    };
    let payload_type = if channel == 0 { 96 } else { 97 };
    Ok(RtspTrack {
        packer: Packer::new(payload_type, 0x7765_6600 + u32::from(channel), 1_000),
        packets: PacketBuf::new(sockets.is_none().then_some(channel)),
        sockets,
        report_channel: channel + 1,
        last_pts: 0,
    })
}

impl RtspTrack {
    fn send(&mut self, control: &mut Stream) -> io::Result<()> {
        match &self.sockets {
            None => control.write_all(self.packets.as_bytes())?,
            Some((socket, _)) => {
                for packet in self.packets.packets() {
                    socket.send(packet)?;
                }
            }
        }
        self.packets.clear();
        Ok(())
    }

    fn report(&self, control: &mut Stream, wall: WallClock) -> io::Result<()> {
        let report = self.packer.sender_report(NtpTime::from_wall(wall).0, self.last_pts as u32);
        match &self.sockets {
            None => {
                let mut framed = [0; 32];
                framed[..4].copy_from_slice(&[b'$', self.report_channel, 0, 28]);
                framed[4..].copy_from_slice(&report);
                control.write_all(&framed)
            }
            Some((_, socket)) => socket.send(&report).map(drop),
        }
    }
}

impl Sink for RtspSink {
    fn video(&mut self, unit: &Unit<'_>, pts: u64) -> io::Result<()> {
        self.video.last_pts = pts;
        self.video.packer.video(unit.nals(), pts as u32, &mut self.video.packets);
        self.video.send(&mut self.control)
    }

    fn audio(&mut self, frame: &[u8], pts: u64) -> io::Result<()> {
        let Some(track) = &mut self.audio else { return Ok(()) };
        track.last_pts = pts;
        track.packer.audio(frame, pts as u32, &mut track.packets);
        track.send(&mut self.control)
    }

    fn maintain(&mut self, now_ns: u64) -> io::Result<()> {
        let wall = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let wall = WallClock::from_unix_micros(wall.as_micros() as i64);
        for track in std::iter::once(&self.video).chain(&self.audio) {
            track.report(&mut self.control, wall)?;
        }
        if now_ns >= self.keepalive_ns + self.keepalive.every_ns {
            self.keepalive_ns = now_ns;
            self.control.write_all(self.keepalive.renew().as_bytes())?;
        }
        self.drain()
    }
}

impl RtspSink {
    /// Drains the server's messages from the socket, so that its writes never block.
    fn drain(&mut self) -> io::Result<()> {
        let mut scratch = [0; 4096];
        self.control.socket().set_nonblocking(true)?;
        let ended = loop {
            match self.control.read(&mut scratch) {
                Ok(0) => break Err(io::ErrorKind::ConnectionAborted.into()),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        self.control.socket().set_nonblocking(false)?;
        ended
    }
}
