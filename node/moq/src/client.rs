//! Sources and forwards: `moqt://user:pass@host:port/path#broadcast`.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use moq_net::{AsPath as _, PathOwned, origin};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ConnectionError, Endpoint};
use serde_json::json;
use url::{Position, Url};
use web_transport_quinn::Session;
use web_transport_quinn::proto::ConnectRequest;
use weft_cluster::{Subscription, TrackTolerance};
use weft_config::protocols::moq::TRANSPORT;
use weft_proto::media::Codec;
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd};
use weft_serve::io::client::{race_addresses, tls};
use weft_serve::pull::{Dialer, PullContext, SourceEnd, login};
use weft_serve::server::ProtocolClient;
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::SessionCounters;

use crate::egress::{BroadcastWriter, carries};
use crate::ingress::{BroadcastIngress, IngressError};
use crate::quic::{self, Disconnect, MoqTransport, SessionTask};
use crate::server::MoqServer;

/// That of HTTPS, for both transports (draft-ietf-moq-transport, section 3.1).
const DEFAULT_PORT: u16 = 443;

/// A session with another server.
struct Upstream {
    transport: Session,
    /// Dropping it closes the connection.
    _session: moq_net::Session,
    task: SessionTask,
}

impl ProtocolClient for MoqServer {
    fn pull<'a>(&'a self, pull: &'a PullContext) -> LocalBoxFuture<'a, SourceEnd> {
        Box::pin(self.run_source(pull).map(|Err(end)| end))
    }
}

impl ForwardClient for MoqServer {
    fn accepts_audio(&self, codec: &Codec) -> bool {
        carries(codec)
    }

    fn accepts_other(&self, codec: &Codec) -> bool {
        carries(codec)
    }

    fn tolerance(&self) -> TrackTolerance {
        TrackTolerance::Parameters
    }

    fn is_multitrack(&self) -> bool {
        true
    }

    fn forward<'a>(
        &'a self,
        forward: &'a ForwardContext,
        subscription: Subscription,
    ) -> LocalBoxFuture<'a, ForwardEnd> {
        Box::pin(self.run_forward(forward, subscription).map(|Err(end)| end))
    }
}

impl MoqServer {
    async fn run_source(&self, pull: &PullContext) -> Result<Infallible, SourceEnd> {
        let (url, name) = parse(&pull.url)?;
        let kind = MoqTransport::named(&pull.config.protocol_keys.text(TRANSPORT));
        let offered = self.cache.origin();
        let client = moq_net::Client::new().with_subscriber(offered.clone());
        let upstream = Upstream::connect(client, &url, kind, pull.dialer()).await?;
        let connection = quinn::Connection::clone(&upstream.transport);
        quic::allow_media(&connection);
        pull.record.describe_connection(
            move || json!({"remoteAddr": connection.remote_address(), "inboundBytes": connection.stats().udp_rx.bytes}),
        );

        let publish = async {
            let mut ingress =
                BroadcastIngress::open(&offered.consume(), &name, pull.path.clone(), pull.read_timeout).await?;
            let publication = pull.claim(ingress.first_tracks().await?).await?;
            Err(ingress.publish(publication, &self.cache, || {}).await.into())
        };
        let ended = tokio::select! {
            biased;
            () = pull.stop.cancelled() => Err(SourceEnd::Stopped),
            end = upstream.closed() => Err(end),
            ended = publish => ended,
        };
        pull.record.clear_connection();
        ended
    }

    async fn run_forward(
        &self,
        forward: &ForwardContext,
        subscription: Subscription,
    ) -> Result<Infallible, ForwardEnd> {
        let (url, name) = parse(&forward.url)?;
        let served = self.cache.origin();
        let broadcast = served.create_broadcast(name).map_err(server_error)?;
        let mut writer = BroadcastWriter::new(&broadcast, &subscription, &forward.tracks, false);
        broadcast.announce(origin::Route::default()).map_err(server_error)?;
        let client = moq_net::Client::new().with_publisher(&served);
        let kind = MoqTransport::named(&forward.destination.transport);
        let upstream = Upstream::connect(client, &url, kind, forward.dialer()).await?;

        let mut reading = Reading::new(subscription, &forward.worker);
        let counters = SessionCounters::default();
        loop {
            tokio::select! {
                biased;
                end = upstream.closed() => return Err(end),
                batch = forward.next_batch(&mut reading) => {
                    writer.write(&reading.subscription, &batch?, forward.data_forms.has_json);
                    self.cache.charge(reading.subscription.stream().budget());
                    let bytes = quic::count_traffic(&upstream.transport, &counters);
                    forward.count_sent(bytes);
                    reading.subscription.count_sent(bytes);
                }
            }
        }
    }
}

impl Upstream {
    async fn connect(
        client: moq_net::Client,
        url: &Url,
        kind: MoqTransport,
        dialer: Dialer<'_>,
    ) -> Result<Self, SourceEnd> {
        let connect = async {
            let connection = dial(url, kind, dialer).await?;
            let target = &url[Position::BeforePath..];
            let (transport, client) = match kind {
                MoqTransport::Quic => (Session::raw(connection), client.with_path(target)),
                MoqTransport::WebTransport => {
                    let https =
                        Url::parse(&format!("https://{}", &url[Position::BeforeHost..])).map_err(server_error)?;
                    let request = ConnectRequest::new(https).with_protocols(moq_net::ALPNS.iter().map(|&it| it.into()));
                    (Session::connect(connection, request).await.map_err(server_error)?, client)
                }
            };
            let (session, driver) = client.connect(Instant::now(), transport.clone()).await.map_err(server_error)?;
            let task = SessionTask::spawn(transport.clone(), driver);
            Ok(Self { transport, _session: session, task })
        };
        dialer.step("no answer to the handshake", connect).await
    }

    /// Waits for the end of the session, and returns the server's reason.
    async fn closed(&self) -> SourceEnd {
        match self.task.ended().await {
            Disconnect::Closed(reason) if reason.is_empty() => SourceEnd::Closed,
            Disconnect::Closed(reason) => server_error(format_args!("closed by the server: {reason}")),
            Disconnect::TimedOut => SourceEnd::TimedOut("no packets from the server"),
            Disconnect::Failed(why) => SourceEnd::Broken(io::Error::other(why)),
        }
    }
}

/// Returns the URL to request, and the name of the broadcast. MoQ has no place for a login, so that goes into the query.
fn parse(text: &str) -> Result<(Url, PathOwned), SourceEnd> {
    let mut url = Url::parse(text).map_err(server_error)?;
    let name = url.fragment().unwrap_or_default().as_path().to_owned();
    url.set_fragment(None);
    if let Some((user, pass)) = login(&url) {
        url.query_pairs_mut().append_pair("user", &user).append_pair("pass", &pass);
    }
    Ok((url, name))
}

async fn dial(url: &Url, kind: MoqTransport, dialer: Dialer<'_>) -> Result<quinn::Connection, SourceEnd> {
    let host = url.host_str().ok_or_else(|| server_error("the URL has no host"))?;
    let port = url.port().unwrap_or(DEFAULT_PORT);
    let (connector, name) = tls::connector(host, &dialer.fingerprint.into()).await?;
    let mut tls = rustls::ClientConfig::clone(connector.config());
    tls.alpn_protocols = kind.alpn_protocols();
    let mut config = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls).map_err(server_error)?));
    config.transport_config(quic::transport_config(dialer.timeout));

    let connect = async |address: SocketAddr| {
        let any = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let endpoint = Endpoint::client(SocketAddr::new(any, 0))?;
        let connecting = endpoint.connect_with(config.clone(), address, &name.to_str()).map_err(io::Error::other)?;
        connecting.await.map_err(|error| match error {
            // QUIC reports a refused certificate only as text.
            ConnectionError::TransportError(error) if error.reason.contains("certificate") => {
                io::Error::other(format!("{}; `{}` pins a certificate", error.reason, dialer.fingerprint_key))
            }
            error => error.into(),
        })
    };
    dialer.status.inspect(|status| status.connecting());
    let connection = race_addresses(host, port, connect).await;
    let connection = connection.map_err(|error| SourceEnd::Connect { host: format!("{host}:{port}"), error })?;
    dialer.status.inspect(|status| status.connected());
    Ok(connection)
}

fn server_error(error: impl std::fmt::Display) -> SourceEnd {
    SourceEnd::Server(error.to_string())
}

impl From<IngressError> for SourceEnd {
    fn from(error: IngressError) -> Self {
        match error {
            IngressError::Finished => Self::Closed,
            IngressError::Fabric(reason) => Self::Fabric(reason),
            IngressError::TimedOut(what) => Self::TimedOut(what),
            IngressError::Unusable(why) => Self::Server(why),
        }
    }
}
