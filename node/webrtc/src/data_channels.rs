//! A reader's data channels (RFC 8831). Each data track, such as KLV, gets its own channel, with one message per unit.
//!
//! The browser starts the association (it creates a channel so that its offer has an application section). Once
//! connected, the server opens its channels (RFC 8832). Messages from the browser are discarded.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use rtc::datachannel::message::Message;
use rtc::datachannel::message::message_channel_ack::DataChannelAck;
use rtc::datachannel::message::message_channel_open::{ChannelType, DataChannelOpen};
use rtc::sctp::{
    Association, AssociationHandle, DatagramEvent, Endpoint, EndpointConfig, Event, Payload, PayloadProtocolIdentifier,
    ReliabilityType, ServerConfig, StreamEvent, StreamId,
};
use rtc::shared::TransportProtocol;
use rtc::shared::marshal::Marshal as _;
use weft_proto::media::TrackId;

/// A placeholder peer address: SCTP runs over DTLS.
const PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 5000);

/// Bytes buffered for a browser that is not reading. Further messages are dropped.
const WAITING_BYTES_MAX: usize = 1 << 20;

/// The longest message that browsers accept.
const MESSAGE_BYTES_MAX: usize = 256 << 10;

/// Channels that a browser may open.
const STREAMS_MAX: u16 = 16;

/// An error closes the data channels; media continues.
type Result<T> = core::result::Result<T, rtc::shared::error::Error>;

/// A session's channels.
pub(super) struct DataChannels {
    endpoint: Endpoint,
    association: Option<(AssociationHandle, Association)>,
    channels: Vec<DataChannel>,
    is_connected: bool,
    /// The answer to the browser's INIT, until the association is established.
    init_ack: Option<Vec<Bytes>>,
    is_init_ack_due: bool,
}

struct DataChannel {
    track: TrackId,
    stream: StreamId,
    label: String,
}

impl DataChannels {
    /// Creates a channel for each track. The DTLS client uses even stream ids (RFC 8832 section 6).
    pub(super) fn new(tracks: impl IntoIterator<Item = (TrackId, String)>, is_client: bool) -> Self {
        let config = (Arc::new(EndpointConfig::default()), Some(Arc::new(server_config())));
        let endpoint = Endpoint::new(PEER, TransportProtocol::UDP, config.0, config.1);
        let channel = |(place, (track, label)): (usize, (TrackId, String))| DataChannel {
            track,
            stream: 2 * place as StreamId + StreamId::from(!is_client),
            label,
        };
        let channels = tracks.into_iter().enumerate().map(channel).collect();
        Self { endpoint, association: None, channels, is_connected: false, init_ack: None, is_init_ack_due: false }
    }

    /// Handles an SCTP packet received over DTLS.
    pub(super) fn handle_input(&mut self, data: Bytes, now: Instant) -> Result<()> {
        match self.endpoint.handle(now, PEER, None, data) {
            Some((handle, DatagramEvent::NewAssociation(mut association))) => {
                // The library would take a repeated INIT for that of another association.
                self.endpoint.reject_new_associations();
                self.init_ack = next_packets(&mut association, now);
                self.is_init_ack_due = true;
                self.association = Some((handle, association));
            }
            None => self.is_init_ack_due = true,
            Some((handle, DatagramEvent::AssociationEvent(event))) => {
                if let Some((known, association)) = &mut self.association
                    && *known == handle
                {
                    association.handle_event(event);
                }
            }
            _ => {}
        }
        self.act(now)
    }

    /// When [`Self::handle_timeout`] is due.
    pub(super) fn next_timeout(&self) -> Option<Instant> {
        self.association.as_ref()?.1.poll_timeout()
    }

    /// Retransmits unacknowledged data.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Result<()> {
        if let Some((_, association)) = &mut self.association {
            association.handle_timeout(now);
        }
        self.act(now)
    }

    fn act(&mut self, now: Instant) -> Result<()> {
        let Some((_, association)) = &mut self.association else { return Ok(()) };
        while let Some(event) = association.poll() {
            match event {
                Event::Connected => {
                    self.is_connected = true;
                    self.init_ack = None;
                    for channel in &self.channels {
                        channel.open(association, now)?;
                    }
                }
                Event::Stream(StreamEvent::Readable { id }) => read(association, id, now)?,
                Event::HandshakeFailed { .. } | Event::AssociationLost { .. } => self.is_connected = false,
                _ => {}
            }
        }
        // Streams opened by the browser are unused; do not let them pile up.
        while association.accept_stream().is_some() {}
        Ok(())
    }

    /// Whether messages can be sent.
    pub(super) const fn is_connected(&self) -> bool {
        self.is_connected
    }

    /// Sends a message on a track's channel, or drops it if the buffer is full.
    pub(super) fn send(&mut self, track: TrackId, message: &Bytes, now: Instant) -> Result<()> {
        let Some((_, association)) = self.association.as_mut().filter(|_| self.is_connected) else { return Ok(()) };
        let Some(channel) = self.channels.iter().find(|channel| channel.track == track) else { return Ok(()) };
        let mut stream = association.stream(channel.stream)?;
        if stream.buffered_amount()? + message.len() > WAITING_BYTES_MAX
            || !(1..=MESSAGE_BYTES_MAX).contains(&message.len())
        {
            return Ok(());
        }
        let kind = match track {
            TrackId::MESSAGES => PayloadProtocolIdentifier::String,
            _ => PayloadProtocolIdentifier::Binary,
        };
        stream.write_chunk_with_ppi(now, message, kind)?;
        Ok(())
    }

    /// The next packets to send over DTLS.
    pub(super) fn poll_transmit(&mut self, now: Instant) -> Option<Vec<Bytes>> {
        if std::mem::take(&mut self.is_init_ack_due) && self.init_ack.is_some() {
            // Browsers double their wait with each INIT, from a second on, so a second copy is worth its hundred bytes.
            return self.init_ack.as_ref().map(|packets| [&packets[..], packets].concat());
        }
        next_packets(&mut self.association.as_mut()?.1, now)
    }
}

fn next_packets(association: &mut Association, now: Instant) -> Option<Vec<Bytes>> {
    match association.poll_transmit(now)?.message {
        Payload::RawEncode(packets) => Some(packets),
        _ => None,
    }
}

impl DataChannel {
    fn open(&self, association: &mut Association, now: Instant) -> Result<()> {
        let open = Message::DataChannelOpen(DataChannelOpen {
            channel_type: ChannelType::Reliable,
            priority: 0,
            reliability_parameter: 0,
            label: self.label.clone().into_bytes(),
            protocol: Vec::new(),
        });
        let mut stream = association.open_stream(self.stream, PayloadProtocolIdentifier::Binary)?;
        stream.set_reliability_params(false, ReliabilityType::Reliable, 0)?;
        stream.write_chunk_with_ppi(now, &open.marshal()?.freeze(), PayloadProtocolIdentifier::Dcep)?;
        Ok(())
    }
}

/// Discards the browser's messages and acknowledges the channels that it opens.
fn read(association: &mut Association, id: StreamId, now: Instant) -> Result<()> {
    let mut stream = association.stream(id)?;
    while let Some(chunks) = stream.read()? {
        let is_open = chunks.ppi == PayloadProtocolIdentifier::Dcep && chunks.len() > 1;
        if is_open {
            let ack = Message::DataChannelAck(DataChannelAck {}).marshal()?.freeze();
            stream.write_chunk_with_ppi(now, &ack, PayloadProtocolIdentifier::Dcep)?;
        }
    }
    Ok(())
}

fn server_config() -> ServerConfig {
    use rtc::sctp::{RtoConfig, TransportConfig};
    // As in browsers. With the defaults of RFC 9260, a few losses in a row stop live data for half a minute.
    let [first, shortest, longest] = [500, 400, 3_000].map(Duration::from_millis);
    ServerConfig::new(
        TransportConfig::default()
            .with_rto(RtoConfig::new(first, shortest, longest))
            .with_max_num_inbound_streams(STREAMS_MAX)
            .with_max_num_outbound_streams(STREAMS_MAX)
            .with_max_message_size(MESSAGE_BYTES_MAX as u32)
            .with_max_receive_buffer_size(64 << 10),
    )
}
