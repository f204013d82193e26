//! The handshake packet and its extensions (section 3.2.1).

use core::net::IpAddr;
use core::time::Duration;

use super::Rejection;
use super::packet::{Envelope, SrtPacketKind, control, leading_words, put_words};
use crate::limits::{SRT_STREAM_ID_BYTES_MAX, SRT_WINDOW_PACKETS_MAX};

pub(super) const INDUCTION: u32 = 1;
pub(super) const CONCLUSION: u32 = u32::MAX;
/// A handshake type of this plus a code is a rejection.
pub(super) const REJECTION_BASE: u32 = 1000;
/// In a listener's induction, tells SRT from UDT.
pub(super) const MAGIC: u16 = 0x4a17;

pub(super) const HSREQ: u16 = 1;
pub(super) const HSRSP: u16 = 2;
pub(super) const KMREQ: u16 = 3;
pub(super) const KMRSP: u16 = 4;
const STREAM_ID: u16 = 5;
const CONGESTION: u16 = 6;
const FILTER: u16 = 7;
const GROUP: u16 = 8;

/// The libsrt version whose behavior this implementation matches.
const SRT_VERSION: u32 = 0x01_0405;
/// Timed delivery in both directions, encryption, dropping of late packets, periodic NAKs and the retransmission flag.
const LIVE_FLAGS: u32 = 0x3f;
const STREAM_FLAG: u32 = 0x40;

const FIXED_BYTES: usize = 48;

/// A handshake in either direction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SrtHandshake {
    pub(super) version: u32,
    /// The key size in units of 8 bytes, or 0.
    pub(super) encryption: u16,
    /// Used as it is if there are no extensions; otherwise their flags are written.
    pub(super) extension: u16,
    pub(super) initial_sequence: u32,
    pub(super) mtu: u32,
    pub(super) flow_window: u32,
    pub(super) kind: u32,
    pub(super) socket_id: u32,
    pub(super) cookie: u32,
    pub(super) latencies: Option<Latencies>,
    pub(super) key_material: Option<Vec<u8>>,
    pub(super) stream_id: String,
    /// The configuration of a packet filter; empty for none.
    pub(super) filter: String,
    /// The peer needs a feature that is not supported.
    pub(super) unsupported: Option<Rejection>,
}

/// The latencies that the handshake's author wants for each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Latencies {
    pub(super) receiving: Duration,
    pub(super) sending: Duration,
}

impl SrtHandshake {
    /// A version 5 handshake with this side's window.
    pub(super) fn new(kind: u32, socket_id: u32, initial_sequence: u32, mtu: u32) -> Self {
        let flow_window = SRT_WINDOW_PACKETS_MAX as u32;
        Self { version: 5, initial_sequence, mtu, flow_window, kind, socket_id, ..Self::default() }
    }

    pub(super) fn parse(body: &[u8]) -> Option<Self> {
        let [version, fields, initial_sequence, mtu, flow_window, kind, socket_id, cookie] = leading_words(body)?;
        let (encryption, extension) = ((fields >> 16) as u16, fields as u16);
        let fixed = Self::new(kind, socket_id, initial_sequence, mtu);
        let mut handshake = Self { version, encryption, extension, flow_window, cookie, ..fixed };
        let mut rest = body.get(FIXED_BYTES..)?;
        while let Some([head]) = leading_words(rest).filter(|_| kind == CONCLUSION) {
            let Some((content, after)) = rest[4..].split_at_checked(4 * usize::from(head as u16)) else {
                handshake.unsupported = Some(Rejection::ROGUE);
                break;
            };
            if let Err(rejection) = handshake.read_extension((head >> 16) as u16, content) {
                handshake.unsupported = Some(rejection);
            }
            rest = after;
        }
        Some(handshake)
    }

    fn read_extension(&mut self, kind: u16, content: &[u8]) -> Result<(), Rejection> {
        match kind {
            HSREQ | HSRSP => {
                let [_, flags, latencies] = leading_words(content).ok_or(Rejection::ROGUE)?;
                let millis = |field: u32| Duration::from_millis(u64::from(field & 0xffff));
                self.latencies = Some(Latencies { receiving: millis(latencies >> 16), sending: millis(latencies) });
                if flags & STREAM_FLAG != 0 {
                    return Err(Rejection::MESSAGE_API);
                }
            }
            KMREQ | KMRSP => self.key_material = Some(content.to_vec()),
            STREAM_ID if content.len() > SRT_STREAM_ID_BYTES_MAX => return Err(Rejection::ROGUE),
            STREAM_ID => self.stream_id = read_text(content),
            CONGESTION if read_text(content) != "live" => return Err(Rejection::CONGESTION),
            FILTER => self.filter = accept_fec(&read_text(content)).ok_or(Rejection::FILTER)?,
            GROUP => return Err(Rejection::GROUP),
            // Vendors add their own, such as Blackmagic's 0xBD01.
            _ => {}
        }
        Ok(())
    }

    /// The whole packet. A caller's extensions are requests, and a listener's are responses.
    pub(super) fn packet(&self, envelope: Envelope, peer: IpAddr, is_request: bool) -> Vec<u8> {
        let mut out = Vec::new();
        envelope.header(SrtPacketKind::Control { kind: control::HANDSHAKE, subtype: 0, info: 0 }, &mut out);
        let flags = u16::from(self.latencies.is_some())
            | u16::from(self.key_material.is_some()) << 1
            | u16::from(!self.stream_id.is_empty() || !self.filter.is_empty()) << 2;
        let fields = u32::from(self.encryption) << 16 | u32::from(self.extension | flags);
        let Self { version, initial_sequence, mtu, flow_window, kind, socket_id, cookie, .. } = *self;
        put_words(&[version, fields, initial_sequence, mtu, flow_window, kind, socket_id, cookie], &mut out);
        out.extend(swap_words(&match peer {
            IpAddr::V4(address) => [&address.octets()[..], &[0; 12]].concat(),
            IpAddr::V6(address) => address.octets().to_vec(),
        }));
        if let Some(Latencies { receiving, sending }) = self.latencies {
            let millis = |latency: Duration| latency.as_millis().min(0xffff) as u32;
            let mut content = Vec::new();
            put_words(&[SRT_VERSION, LIVE_FLAGS, millis(receiving) << 16 | millis(sending)], &mut content);
            put_extension(if is_request { HSREQ } else { HSRSP }, &content, &mut out);
        }
        if !self.stream_id.is_empty() {
            put_extension(STREAM_ID, &swap_words(self.stream_id.as_bytes()), &mut out);
        }
        if !self.filter.is_empty() {
            put_extension(FILTER, &swap_words(self.filter.as_bytes()), &mut out);
        }
        if let Some(material) = &self.key_material {
            put_extension(if is_request { KMREQ } else { KMRSP }, material, &mut out);
        }
        out
    }

    /// The reason, if this is a rejection.
    pub(super) fn rejection(&self) -> Option<Rejection> {
        // The types of the later phases are negative.
        self.kind.checked_sub(REJECTION_BASE).filter(|_| self.kind as i32 > 0).map(Rejection)
    }
}

/// The response to an offer of FEC; `None` for another filter, or one without the mandatory `cols`.
///
/// libsrt ends a call if the listener omits the filter, and takes the listener's parameters over its own. With
/// `arq:always` it reports each loss at once, instead of waiting for FEC packets that never come.
fn accept_fec(offer: &str) -> Option<String> {
    let parameters = offer.strip_prefix("fec,")?;
    let value = |name| parameters.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix(':'));
    let columns: u16 = value("cols")?.parse().ok().filter(|columns| *columns >= 2)?;
    let rows: i16 = value("rows").unwrap_or("1").parse().ok()?;
    let layout = if value("layout") == Some("even") { "even" } else { "staircase" };
    Some(format!("fec,cols:{columns},rows:{rows},layout:{layout},arq:always"))
}

fn put_extension(kind: u16, content: &[u8], out: &mut Vec<u8>) {
    put_words(&[u32::from(kind) << 16 | (content.len() / 4) as u32], out);
    out.extend_from_slice(content);
}

fn read_text(content: &[u8]) -> String {
    String::from_utf8_lossy(&swap_words(content)).trim_end_matches('\0').to_owned()
}

/// Pads to whole words and reverses each: texts and addresses travel as little-endian words.
fn swap_words(bytes: &[u8]) -> Vec<u8> {
    let mut swapped = bytes.to_vec();
    swapped.resize(bytes.len().next_multiple_of(4), 0);
    swapped.as_chunks_mut::<4>().0.iter_mut().for_each(|word| word.reverse());
    swapped
}
