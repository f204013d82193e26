//! A minimal WHIP/WHEP server for tests. It serves one session on loopback and is built on `weft_proto`.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use weft_proto::rtp::extension::ExtensionBlock;
use weft_proto::rtp::rtcp::{self, ReportBlock, RtcpItem, SenderInfo};
use weft_proto::rtp::{HEADER_BYTES, Header, rtx};
use weft_proto::time::{Now, NtpTime};
use weft_proto::webrtc::answer::{Candidate, LocalDescription, LocalMedia, LocalSection};
use weft_proto::webrtc::description::{self, DtlsSetup, RemoteDescription};
use weft_proto::webrtc::ice::{CandidatePair, LiteAgent, LocalEndpoint, StunOutcome};
use weft_proto::webrtc::stun::StunMessage;

use super::super::clock::now_ns;
use super::super::h264::H264Generator;
use super::super::reader::{EndpointMeter, ReaderStats};
use super::super::rtp::{Packer, PacketBuf};
use super::DatagramKind;
use super::dtls::{DtlsAssociation, DtlsIdentity, HandshakeProgress, SrtpContexts};
use super::ice::credentials;

/// Close to the maximum, so that sequence numbers wrap during a test.
const FIRST_SEQ: u16 = 65_500;
const SSRC: u32 = 7;

/// Everything that the server has observed in the session so far.
#[derive(Debug, Default)]
pub(super) struct MockObservations {
    /// Request lines.
    pub(super) requests: Vec<String>,
    /// Receiver report blocks from a reader.
    pub(super) reports: Vec<ReportBlock>,
    /// Number of transport feedback packets from a reader, and the total number of arrivals that they report.
    pub(super) feedbacks: (u32, usize),
    /// Sequence numbers that a reader has NACKed.
    pub(super) nacked: Vec<u16>,
    /// Number of sender reports from a publisher.
    pub(super) sender_reports: u32,
    /// Statistics of a publisher's video, measured as a reader would.
    pub(super) stats: ReaderStats,
    /// Number of audio packets from a publisher.
    pub(super) audio_packets: u32,
    /// Whether the NACKed packet was retransmitted.
    pub(super) repeated: bool,
    /// Whether the peer has closed the DTLS association.
    pub(super) closed: bool,
}

/// A running server.
pub(super) struct MockServer {
    pub(super) authority: SocketAddr,
    pub(super) seen: Arc<Mutex<MockObservations>>,
    threads: Vec<JoinHandle<()>>,
}

/// Faults to apply to the packets sent to a reader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Faults {
    /// Drop the second packet of this unit.
    pub(super) lost: Option<u32>,
    /// Flip a bit in the first packet of this unit.
    pub(super) forged: Option<u32>,
    /// Answer NACKs with RTX packets.
    pub(super) repairs: bool,
}

impl MockServer {
    pub(super) fn start(faults: Faults) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let authority = listener.local_addr().unwrap();
        let seen = Arc::new(Mutex::new(MockObservations {
            stats: ReaderStats::new(0, 1, 1, true),
            ..MockObservations::default()
        }));
        let inner = Arc::clone(&seen);
        let http = thread::spawn(move || serve(&listener, &inner, faults));
        Self { authority, seen, threads: vec![http] }
    }

    /// Waits until `state` holds.
    pub(super) fn wait(&self, what: &str, state: impl Fn(&MockObservations) -> bool) {
        let end_ns = now_ns() + 20_000_000_000;
        while !state(&self.seen.lock().unwrap()) {
            assert!(now_ns() < end_ns, "timed out waiting for {what}: {:?}", self.seen.lock().unwrap());
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits for the end of the session.
    pub(super) fn finish(self) -> MockObservations {
        self.wait("closed", |seen| seen.closed && seen.requests.len() == 2);
        self.threads.into_iter().for_each(|thread| thread.join().unwrap());
        Arc::try_unwrap(self.seen).unwrap().into_inner().unwrap()
    }
}

/// Handles the POST request, runs the session on its own thread, and then handles the DELETE request.
fn serve(listener: &TcpListener, seen: &Arc<Mutex<MockObservations>>, faults: Faults) {
    let mut session = None;
    for _ in 0..2 {
        let (mut stream, _) = listener.accept().unwrap();
        let (line, body) = request(&mut stream);
        let is_post = line.starts_with("POST");
        seen.lock().unwrap().requests.push(line);
        if !is_post {
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
            continue;
        }
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let offer = description::parse(body.as_bytes()).unwrap();
        let (answer, agent) = answer(&offer, socket.local_addr().unwrap());
        let text = format!(
            "HTTP/1.1 201 Created\r\nLocation: /load/whep/secret\r\nContent-Length: {}\r\n\r\n{answer}",
            answer.len()
        );
        stream.write_all(text.as_bytes()).unwrap();
        let seen = Arc::clone(seen);
        session = Some(thread::spawn(move || MockSession { socket, agent, offer, seen, faults }.run()));
    }
    session.unwrap().join().unwrap();
}

fn request(stream: &mut impl Read) -> (String, String) {
    let (mut text, mut chunk) = (String::new(), [0; 4096]);
    loop {
        let count = stream.read(&mut chunk).unwrap();
        text += std::str::from_utf8(&chunk[..count]).unwrap();
        let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap_or("0");
        if body.len() >= length.parse().unwrap() {
            return (head.lines().next().unwrap().to_owned(), body.to_owned());
        }
    }
}

fn answer(offer: &RemoteDescription, local: SocketAddr) -> (String, LiteAgent) {
    let ours = credentials();
    let sections: Vec<LocalSection> = offer
        .sections
        .iter()
        .map(|section| LocalSection {
            mid: section.mid.clone(),
            kind: section.kind,
            media: Some(LocalMedia {
                sends: section.receives,
                receives: section.sends,
                payloads: section.payloads.clone(),
                extensions: section.extensions.clone(),
                ..LocalMedia::default()
            }),
            offered: None,
        })
        .collect();
    let written = LocalDescription {
        session: 1,
        credentials: &ours,
        is_lite: true,
        fingerprint: DtlsIdentity::get().unwrap().fingerprint,
        setup: DtlsSetup::Passive,
        candidates: &[Candidate::udp("127.0.0.1:9".parse().unwrap()), Candidate::udp(local)],
        sections: &sections,
    };
    let text = written.to_string();
    (text, LiteAgent::new(ours, Some(offer.transport.credentials.clone())))
}

struct MockSession {
    socket: UdpSocket,
    agent: LiteAgent,
    offer: RemoteDescription,
    seen: Arc<Mutex<MockObservations>>,
    faults: Faults,
}

impl MockSession {
    fn run(mut self) {
        let local = self.socket.local_addr().unwrap();
        self.socket.set_read_timeout(Some(Duration::from_millis(5))).unwrap();
        let (mut dtls, mut keys) = (None::<(DtlsAssociation, SocketAddr)>, None::<SrtpContexts>);
        let (mut buffer, mut source) = ([0; 2048], MockSource::new());
        loop {
            if let Ok((length, from)) = self.socket.recv_from(&mut buffer) {
                let datagram = &buffer[..length];
                match (DatagramKind::of(datagram), &mut keys) {
                    (DatagramKind::Stun, _) => self.check(datagram, from),
                    (DatagramKind::Dtls, _) => {
                        let (dtls, _) =
                            dtls.get_or_insert_with(|| (DtlsAssociation::new(local, from, false).unwrap(), from));
                        let progress = dtls.read(datagram).unwrap();
                        while let Some(out) = dtls.next_out() {
                            self.socket.send_to(&out, from).unwrap();
                        }
                        match progress {
                            HandshakeProgress::Done => {
                                keys = Some(dtls.keys(self.offer.transport.fingerprint).unwrap());
                            }
                            HandshakeProgress::Closed => return self.seen.lock().unwrap().closed = true,
                            HandshakeProgress::Waiting => {}
                        }
                    }
                    (DatagramKind::Rtcp, Some(keys)) => {
                        let reports = keys.inbound.decrypt_rtcp(datagram).unwrap();
                        let nacked = self.note_reports(&reports);
                        if self.faults.repairs {
                            nacked.iter().for_each(|seq| source.repair(*seq, &self.socket, from, keys));
                        }
                    }
                    (DatagramKind::Rtp, Some(keys)) => self.take(datagram, from, keys),
                    _ => {}
                }
            } else if let (Some(keys), Some((_, to))) = (&mut keys, &dtls)
                && self.offer.sections[0].receives
            {
                source.send(&self.socket, *to, keys, self.faults);
            }
        }
    }

    fn check(&mut self, datagram: &[u8], from: SocketAddr) {
        let pair = CandidatePair { from: LocalEndpoint::Udp(None), to: from };
        let outcome = self.agent.handle_input(&StunMessage::parse(datagram).unwrap(), pair, Now::from_micros(1));
        if let StunOutcome::Answer(answer) | StunOutcome::Selected(answer) = outcome {
            self.socket.send_to(&answer, from).unwrap();
        }
    }

    /// Records an RTCP packet's contents and returns the sequence numbers that it NACKs.
    fn note_reports(&self, reports: &[u8]) -> Vec<u16> {
        let mut seen = self.seen.lock().unwrap();
        let before = seen.nacked.len();
        for item in rtcp::parse(reports) {
            match item {
                RtcpItem::ReceiverReport { reports, .. } => seen.reports.extend(reports.iter()),
                RtcpItem::SenderReport { .. } => seen.sender_reports += 1,
                RtcpItem::TransportFeedback(feedback) => {
                    seen.feedbacks.0 += 1;
                    seen.feedbacks.1 += feedback.arrivals().count();
                }
                RtcpItem::Nack { media: SSRC, lost } => seen.nacked.extend(lost.iter()),
                _ => {}
            }
        }
        seen.nacked[before..].to_vec()
    }

    /// Handles a publisher's packet. Sends a NACK for packet 1,010 as if it were lost, together with a PLI.
    fn take(&self, datagram: &[u8], from: SocketAddr, keys: &mut SrtpContexts) {
        let plain = keys.inbound.decrypt_rtp(datagram).unwrap();
        let (payload_type, seq) = (plain[1] & 0x7f, u16::from_be_bytes([plain[2], plain[3]]));
        let mut seen = self.seen.lock().unwrap();
        if payload_type == super::offer::AUDIO_TYPE {
            assert_eq!(plain[12..], super::OPUS_SILENCE);
            seen.audio_packets += 1;
            return;
        }
        seen.repeated |= seq == 1_010 && seen.stats.video.highest() > Some(1_010);
        let mut meter = EndpointMeter::new(u64::MAX);
        seen.stats.video_packet(&plain, now_ns(), &mut meter);
        if seq == 1_011 && !seen.repeated {
            let media = &plain[8..12];
            let nack = [&[0x81, 205, 0, 3, 0, 0, 0, 1][..], media, &1_010_u16.to_be_bytes(), &[0, 0]].concat();
            let pli = [&[0x81, 206, 0, 2, 0, 0, 0, 1][..], media].concat();
            let encrypted = keys.outbound.encrypt_rtcp(&[nack, pli].concat()).unwrap();
            self.socket.send_to(&encrypted, from).unwrap();
        }
    }
}

/// Generates video at roughly 100 frames per second.
struct MockSource {
    generator: H264Generator,
    packer: Packer,
    packets: PacketBuf,
    units: u32,
    /// Number of packets sent so far.
    sent: u16,
    repairs: u16,
    /// The most recent packets, unencrypted, for retransmission.
    plain: VecDeque<Vec<u8>>,
}

impl MockSource {
    fn new() -> Self {
        let packer = Packer::new(super::offer::VIDEO_TYPE, SSRC, FIRST_SEQ);
        Self {
            generator: H264Generator::new(0, 2_000_000, 30, 30),
            packer,
            packets: PacketBuf::new(None),
            units: 0,
            sent: 0,
            repairs: 0,
            plain: VecDeque::new(),
        }
    }

    fn send(&mut self, socket: &UdpSocket, to: SocketAddr, keys: &mut SrtpContexts, faults: Faults) {
        self.packets.clear();
        self.packer.video(self.generator.unit(now_ns()).nals(), self.units * 3_000, &mut self.packets);
        for (index, packet) in self.packets.packets().enumerate() {
            let packet = numbered(packet, self.sent);
            self.sent = self.sent.wrapping_add(1);
            let mut encrypted = keys.outbound.encrypt_rtp(&packet).unwrap();
            self.plain.push_back(packet);
            if index == 1 && faults.lost == Some(self.units) {
                continue;
            }
            if index == 0 && faults.forged == Some(self.units) {
                encrypted[40] ^= 1;
            }
            socket.send_to(&encrypted, to).unwrap();
        }
        self.plain.drain(..self.plain.len().saturating_sub(500));
        self.units += 1;
        if self.units.is_multiple_of(20) {
            let info = SenderInfo { ssrc: SSRC, ntp: NtpTime(5 << 32), ..SenderInfo::default() };
            let mut report = Vec::new();
            rtcp::write_sender_report(&mut report, &info, &[], "stand-in");
            socket.send_to(&keys.outbound.encrypt_rtcp(&report).unwrap(), to).unwrap();
        }
    }

    /// Retransmits a packet on the RTX stream.
    fn repair(&mut self, seq: u16, socket: &UdpSocket, to: SocketAddr, keys: &mut SrtpContexts) {
        let packet = self.plain.iter().find(|packet| packet[2..4] == seq.to_be_bytes()).unwrap();
        let repair = rtx::repair(packet, super::offer::REPAIR_TYPE, SSRC + 1, self.repairs).unwrap();
        self.repairs += 1;
        socket.send_to(&keys.outbound.encrypt_rtp(&repair).unwrap(), to).unwrap();
    }
}

/// Returns the packet with a transport-wide sequence number added.
fn numbered(packet: &[u8], number: u16) -> Vec<u8> {
    let (head, payload) = packet.split_first_chunk::<HEADER_BYTES>().unwrap();
    let (mut head, mut block) = (*head, ExtensionBlock::new());
    Header::set_extension(&mut head);
    block.transport_sequence(super::offer::TRANSPORT_ID, number);
    [&head[..], block.finish(), payload].concat()
}
