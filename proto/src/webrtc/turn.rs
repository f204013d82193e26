//! TURN (RFC 8656): an address at a relay, which passes on what comes there. Pure.
//!
//! [`TurnClient`] gets the address and keeps it; this file says how data is wrapped on its way to the server and back. One client is
//! one allocation: when that is lost its driver makes another one.

mod client;

use core::net::SocketAddr;

pub use client::{AllocationError, Event, PEERS_MAX, TurnClient};

use super::stun::{Attribute, Class, StunMessage, StunMethod, StunWriter, TransactionId, is_stun};

/// Bytes in front of what goes over a channel: its number and a length (RFC 8656 section 12.4).
const CHANNEL_HEADER: usize = 4;

/// Bytes of the header of other messages.
const MESSAGE_HEADER: usize = 20;

/// Numbers of channels (RFC 8656 section 12).
const CHANNEL_FIRST: u16 = 0x4000;
const CHANNEL_LAST: u16 = 0x4fff;

/// What a server has sent.
#[derive(Clone, Copy, Debug)]
pub enum TurnMessage<'a> {
    /// Data from the peer that this channel is bound to.
    Channel(u16, &'a [u8]),
    /// Data from this peer.
    Data(SocketAddr, &'a [u8]),
    /// Something for [`TurnClient::handle_input`].
    Message(StunMessage<'a>),
}

/// Takes what a server has sent apart; `None` where it is nothing that a client is sent.
pub fn read(bytes: &[u8]) -> Option<TurnMessage<'_>> {
    if !is_stun(bytes) {
        let (number, length) = channel_head(bytes)?;
        return Some(TurnMessage::Channel(number, bytes.get(CHANNEL_HEADER..CHANNEL_HEADER + length)?));
    }
    let message = StunMessage::read(bytes)?;
    if (message.method(), message.class()) != (StunMethod::Data, Class::Indication) {
        return Some(TurnMessage::Message(message));
    }
    Some(TurnMessage::Data(message.address(Attribute::XOR_PEER_ADDRESS)?, message.value(Attribute::DATA)?))
}

fn channel_head(bytes: &[u8]) -> Option<(u16, usize)> {
    let [number @ .., high, low] = bytes.first_chunk::<CHANNEL_HEADER>()?;
    let number = u16::from_be_bytes(*number);
    let is_channel = (CHANNEL_FIRST..=CHANNEL_LAST).contains(&number);
    is_channel.then(|| (number, usize::from(u16::from_be_bytes([*high, *low]))))
}

/// Bytes of the message with which a stream begins, with the padding that follows it (RFC 8656 section 12.5): `Ok(None)` where the
/// next bytes must be waited for. An error says that this is no stream of a TURN server.
pub fn stream_length(bytes: &[u8]) -> Result<Option<usize>, InvalidTurnMessage> {
    let Some(head) = bytes.first_chunk::<CHANNEL_HEADER>() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes([head[2], head[3]]));
    match head[0] >> 6 {
        0 => Ok(Some(MESSAGE_HEADER + length)),
        1 => Ok(Some((CHANNEL_HEADER + length).next_multiple_of(4))),
        _ => Err(InvalidTurnMessage),
    }
}

/// Neither a message nor a channel's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed TURN message")]
pub struct InvalidTurnMessage;

/// Puts a packet behind the head of its channel. `is_stream`: with padding, as over TCP (RFC 8656 section 12.5). A packet that is too
/// long for a length is none.
pub fn write_channel(out: &mut Vec<u8>, channel: u16, packet: &[u8], is_stream: bool) {
    let Ok(length) = u16::try_from(packet.len()) else { return };
    let end = out.len() + CHANNEL_HEADER + packet.len();
    out.extend_from_slice(&channel.to_be_bytes());
    out.extend_from_slice(&length.to_be_bytes());
    out.extend_from_slice(packet);
    if is_stream {
        let padding = packet.len().next_multiple_of(4) - packet.len();
        out.resize(end + padding, 0);
    }
}

/// A packet for a peer without a channel.
pub fn send_indication(transaction: &TransactionId, peer: SocketAddr, packet: &[u8]) -> Vec<u8> {
    let mut writer = StunWriter::new(StunMethod::Send, Class::Indication, transaction);
    writer.address(Attribute::XOR_PEER_ADDRESS, peer);
    writer.attribute(Attribute::DATA, packet);
    writer.plain()
}

#[cfg(test)]
#[path = "turn_tests.rs"]
mod tests;
