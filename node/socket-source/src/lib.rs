//! Sources that listen for MPEG-TS or RTP on a UDP port or a Unix socket. There is no server and no handshake.
//!
//! Start with `receive`, which runs the source. `address` parses the URL, `socket` opens it, and `payload` converts what
//! arrives. `forward` is the other direction: it sends MPEG-TS to a UDP destination, at the pace of `pacer`.

mod address;
mod forward;
mod limits;
mod pacer;
mod payload;
mod receive;
mod senders;
mod socket;

use std::io;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use weft_config::Config;
use weft_config::protocols::socket_source::{MPEGTS, RTP};
use weft_config::section::ProtocolSection;
use weft_serve::forward::ForwardClient;
use weft_serve::io::worker::Worker;
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::Collection;

use self::address::ListenAddress;
use self::forward::UdpForwarder;
use self::payload::{RtpInput, TsInput};

/// The client for `udp://`, `udp+mpegts://` and `unix+mpegts://`.
pub type MpegtsSource = SocketSource<false>;

/// The client for `udp+rtp://` and `unix+rtp://`.
pub type RtpSource = SocketSource<true>;

/// The client for one of the two kinds of source.
pub struct SocketSource<const IS_RTP: bool> {
    forwarder: Arc<UdpForwarder>,
}

impl<const IS_RTP: bool> ProtocolServer for SocketSource<IS_RTP> {
    const SECTION: &'static ProtocolSection = if IS_RTP { &RTP } else { &MPEGTS };

    type Settings = ();

    fn prepare(_: &Config, _: &Sockets) -> Result<(), ServerError> {
        Ok(())
    }

    fn new(_: Arc<Services>, (): ()) -> Result<Self, ServerError> {
        Ok(Self { forwarder: Arc::default() })
    }

    fn commit(&self, (): ()) {}

    fn listen(self: Arc<Self>, _: Rc<Worker>, _: Listeners) {}

    fn collections(&self) -> Vec<Collection> {
        Vec::new()
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }

    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        Some(self.forwarder.clone())
    }
}

impl<const IS_RTP: bool> ProtocolClient for SocketSource<IS_RTP> {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(async move {
            let Err(end) = self.run(pull).await;
            end
        })
    }

    fn local_address(&self, url: &str) -> Option<IpAddr> {
        ListenAddress::parse(url).ok()?.unicast()
    }

    fn detect_sender(&self, url: &str) -> Option<LocalBoxFuture<'static, io::Result<()>>> {
        let address = ListenAddress::parse(url)
            .ok()
            .filter(|it| matches!(it, ListenAddress::Udp(_)) && it.unicast().is_none())?;
        Some(Box::pin(async move {
            let mut socket = socket::SourceSocket::open(&address, None).await.map_err(io::Error::other)?;
            while socket.read().await?.0 == 0 {}
            Ok(())
        }))
    }
}

impl<const IS_RTP: bool> SocketSource<IS_RTP> {
    async fn run(&self, pull: &PullContext) -> Result<std::convert::Infallible, SourceEnd> {
        let address = ListenAddress::parse(&pull.url).map_err(SourceEnd::Server)?;
        let open = socket::SourceSocket::open(&address, pull.udp_read_buffer_size);
        let is_stream = matches!(address, ListenAddress::Unix(_));
        if IS_RTP && (is_stream || !payload::demuxes_rtp(pull)) {
            let input = RtpInput::new(pull, is_stream).map_err(SourceEnd::Server)?;
            Err(receive::run(pull, &address, pull.step("no socket", open).await?, input).await)
        } else {
            Err(receive::run(pull, &address, pull.step("no socket", open).await?, TsInput::new(pull)).await)
        }
    }
}
