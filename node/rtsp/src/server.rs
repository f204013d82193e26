//! RTSP server state shared per node and per worker.

use std::rc::Rc;
use std::sync::Arc;

use arc_swap::ArcSwap;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use weft_config::Config;
use weft_config::protocols::rtsp::SECTION;
use weft_config::section::ProtocolSection;
use weft_media::egress::rtp::{PacketRetention, RtpEgresses};
use weft_onvif::OnvifDevices;
use weft_proto::rtsp::Ports;
use weft_proto::rtsp::machine::ServerCapabilities;
use weft_serve::camera::{DeviceReport, DiscoveredCamera};
use weft_serve::forward::ForwardClient;
use weft_serve::io::worker::Worker;
use weft_serve::io::worker::udp::UdpPort;
use weft_serve::pull::{PullContext, SourceEnd};
use weft_serve::server::{Listeners, ProtocolClient, ProtocolServer, ServerError, Sockets};
use weft_serve::session::Services;
use weft_serve::session::registry::{Collection, SessionTable};

use super::api::{self, Details};
use super::config::Settings;
use super::multicast::MulticastGroups;
use super::session::Session;
use super::source::camera;
use super::tunnel::HttpTunnels;
use super::udp::{PortKind, RtspRouters};

/// The RTSP server.
pub struct RtspServer {
    pub(super) services: Arc<Services>,
    /// Sessions pick up changes on their next request.
    pub(super) settings: ArcSwap<Settings>,
    pub(super) sessions: Arc<SessionTable<Details>>,
    /// Packets shared by readers.
    pub(super) egresses: RtpEgresses,
    /// The same for SRTP readers, whose packets leave space for the tag.
    pub(super) secure_egresses: RtpEgresses,
    /// The HTTP tunnels that accept a POST.
    pub(super) tunnels: HttpTunnels,
    /// Maps UDP senders to sessions.
    pub(super) routers: RtspRouters,
    /// Multicast groups in use.
    pub(super) groups: MulticastGroups,
    /// The devices behind `onvif://` sources.
    devices: OnvifDevices,
}

/// The server on one worker.
pub(super) struct LocalServer {
    pub(super) server: Arc<RtspServer>,
    pub(super) worker: Rc<Worker>,
    /// The worker's UDP sockets, unless UDP is disabled.
    pub(super) udp: Option<Rc<UdpPair>>,
    /// The same for SRTP.
    pub(super) secure_udp: Option<Rc<UdpPair>>,
}

/// A worker's UDP sockets.
#[derive(Debug)]
pub(super) struct UdpPair {
    pub(super) rtp: Rc<UdpPort>,
    pub(super) rtcp: Rc<UdpPort>,
}

impl ProtocolServer for RtspServer {
    const SECTION: &'static ProtocolSection = &SECTION;

    type Settings = Settings;

    fn prepare(config: &Config, sockets: &Sockets) -> Result<Settings, ServerError> {
        Ok(Settings::of(config, sockets))
    }

    fn new(services: Arc<Services>, settings: Settings) -> Result<Self, ServerError> {
        let devices = OnvifDevices::default();
        devices.receiver.set_address(settings.event_address);
        Ok(Self {
            services,
            settings: ArcSwap::from_pointee(settings),
            sessions: Arc::default(),
            egresses: RtpEgresses::new(PacketRetention::SHARING),
            secure_egresses: RtpEgresses::new(PacketRetention::SHARING),
            tunnels: HttpTunnels::default(),
            routers: RtspRouters::default(),
            groups: MulticastGroups::default(),
            devices,
        })
    }

    fn commit(&self, settings: Settings) {
        self.devices.receiver.set_address(settings.event_address);
        self.settings.store(Arc::new(settings));
    }

    fn listen(self: Arc<Self>, worker: Rc<Worker>, mut listeners: Listeners) {
        let [udp, secure_udp] = [["rtpAddress", "rtcpAddress"], ["srtpAddress", "srtcpAddress"]].map(|[rtp, rtcp]| {
            let [rtp, rtcp] = [(rtp, PortKind::Rtp), (rtcp, PortKind::Rtcp)].map(|(key, port)| {
                let server = self.clone();
                listeners.receive(key, UdpPort::new, async move |socket| {
                    socket.receive(|sender, _, bytes| server.routers.route(port, sender, bytes)).await;
                })
            });
            rtp.zip(rtcp).map(|(rtp, rtcp)| Rc::new(UdpPair { rtp, rtcp }))
        });
        self.devices.receiver.listen(&mut listeners, &self.services);
        let local = Rc::new(LocalServer { server: self.clone(), worker, udp, secure_udp });
        for key in ["rtspAddress", "rtspsAddress"] {
            let local = local.clone();
            listeners.accept_sessions(key, &self.services, move |accepted| Session::new(local.clone(), accepted));
        }
    }

    fn collections(&self) -> Vec<Collection> {
        api::collections(&self.sessions)
    }

    fn client(self: Arc<Self>) -> Option<Arc<dyn ProtocolClient>> {
        Some(self)
    }

    fn forward_client(self: Arc<Self>) -> Option<Arc<dyn ForwardClient>> {
        Some(self)
    }
}

impl ProtocolClient for RtspServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(camera::pull(&self.services, &self.devices, pull))
    }

    fn describe_device<'a>(&'a self, pull: &'a PullContext) -> Option<LocalBoxFuture<'a, DeviceReport>> {
        if pull.config.is_onvif() { Some(Box::pin(self.devices.describe(pull))) } else { None }
    }

    fn channels(&self, pull: &PullContext) -> Vec<String> {
        if pull.config.is_onvif() { self.devices.channels(pull) } else { Vec::new() }
    }

    fn discover(&self) -> Option<BoxFuture<'static, std::io::Result<Vec<DiscoveredCamera>>>> {
        Some(Box::pin(weft_onvif::discover()))
    }
}

impl LocalServer {
    /// The UDP sockets for the media of a plain or an encrypted connection.
    pub(super) const fn sockets(&self, secure: bool) -> Option<&Rc<UdpPair>> {
        if secure { self.secure_udp.as_ref() } else { self.udp.as_ref() }
    }

    /// Returns the transports that a session may offer.
    pub(super) fn capabilities(&self, secure: bool) -> ServerCapabilities {
        let settings = self.server.settings.load();
        let port = |port: &UdpPort| port.local_addr().map_or(0, |address| address.port());
        let ports = self.sockets(secure).map(|udp| Ports { rtp: port(&udp.rtp), rtcp: port(&udp.rtcp) });
        ServerCapabilities {
            udp: ports.filter(|_| settings.udp),
            tcp: settings.tcp,
            // Each reader has its own SRTP key, which a group could not share.
            multicast: settings.multicast && !secure,
            encrypted: secure,
            session_timeout: crate::limits::RTSP_SESSION_TIMEOUT,
        }
    }
}
