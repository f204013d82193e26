//! A sans-IO TURN client (RFC 8656), which obtains a relayed address that forwards traffic to this node.
//!
//! [`TurnClient`] creates and maintains the allocation, and this file frames the data sent to and from the server. Each
//! client manages one allocation. If it is lost, the caller creates a new client.

mod client;

use core::net::SocketAddr;

pub use client::{AllocationError, Event, PEERS_MAX, TurnClient};

use super::stun::{Attribute, Class, StunMessage, StunMethod, StunWriter, TransactionId, is_stun};

/// Size of the ChannelData header: the channel number and the length (RFC 8656 section 12.4).
const CHANNEL_HEADER: usize = 4;

/// Size of the STUN message header.
const MESSAGE_HEADER: usize = 20;

/// The range of valid channel numbers (RFC 8656 section 12).
const CHANNEL_FIRST: u16 = 0x4000;
const CHANNEL_LAST: u16 = 0x4fff;

/// A message from a TURN server.
#[derive(Clone, Copy, Debug)]
pub enum TurnMessage<'a> {
    /// Data from the peer that this channel is bound to.
    Channel(u16, &'a [u8]),
    /// Data from this peer.
    Data(SocketAddr, &'a [u8]),
    /// A STUN message to pass to [`TurnClient::handle_input`].
    Message(StunMessage<'a>),
}

/// Parses a message from a TURN server. Returns `None` if it is malformed.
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

/// Returns the length, including padding, of the first message in a TCP stream (RFC 8656 section 12.5). Returns
/// `Ok(None)` if more bytes are needed, and an error if the stream is not TURN.
pub fn stream_length(bytes: &[u8]) -> Result<Option<usize>, InvalidTurnMessage> {
    let Some(head) = bytes.first_chunk::<CHANNEL_HEADER>() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes([head[2], head[3]]));
    match head[0] >> 6 {
        0 => Ok(Some(MESSAGE_HEADER + length)),
        1 => Ok(Some((CHANNEL_HEADER + length).next_multiple_of(4))),
        _ => Err(InvalidTurnMessage),
    }
}

/// The data is neither a STUN message nor ChannelData.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed TURN message")]
pub struct InvalidTurnMessage;

/// Appends a packet as ChannelData. `is_stream` adds the padding required over TCP (RFC 8656 section 12.5). A packet
/// that is too long for the length field is dropped.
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

/// Wraps a packet in a Send indication, for a peer that has no channel.
pub fn send_indication(transaction: &TransactionId, peer: SocketAddr, packet: &[u8]) -> Vec<u8> {
    let mut writer = StunWriter::new(StunMethod::Send, Class::Indication, transaction);
    writer.address(Attribute::XOR_PEER_ADDRESS, peer);
    writer.attribute(Attribute::DATA, packet);
    writer.plain()
}

#[cfg(test)]
#[path = "turn_tests.rs"]
mod tests;
