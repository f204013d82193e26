//! A node without sockets, threads or a real clock, for tests of sessions over in-memory connections.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::io::DuplexStream;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use uuid::Uuid;
use weft_cluster::Publication;
use weft_media::testing::{TestFabric, TestOwnership, cam, publish};

use super::permit::{Permit, Role};
use super::registry::{SessionCounters, SessionKind, SessionRecord};
use super::stream_loop::{Accepted, StreamLoop, StreamSession};
use super::{Services, SessionEnd};
use crate::auth::{AuthDecision, AuthError, AuthRequest, Authenticator, Credentials, Grant, Lease};
use crate::data::DataPosts;
use crate::io::worker::Worker;
use crate::io::worker::admission::{ClientPort, PortAudience};
use crate::server::{ProtocolServer, Sockets};

/// The address of all test clients. Nothing is sent to it.
pub(crate) const PEER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 5000);

/// The port that admits them.
pub const PORT: ClientPort = ClientPort { name: "test", number: 554, audience: PortAudience::Public };

/// Bytes that an in-memory connection holds in each direction.
const PIPE_BYTES: usize = 8 << 10;

/// A fabric and one worker, on the test's thread.
pub struct TestNode {
    /// The node-wide services for sessions.
    pub services: Arc<Services>,
    /// The worker that runs the sessions.
    pub worker: Rc<Worker>,
    /// Decides who is admitted.
    pub backend: Arc<TestBackend>,
    /// Answers the claims of paths.
    pub ownership: Arc<TestOwnership>,
}

/// Stands in for the authenticator.
#[derive(Default)]
pub struct TestBackend {
    /// How long a decision takes.
    pub auth_delay: Mutex<Duration>,
    /// The required password; `None` admits everyone.
    pub password: Mutex<Option<&'static str>>,
    /// A message on it revokes all permits.
    pub revoker: tokio::sync::watch::Sender<()>,
}

/// The client's end of a session.
pub struct TestConnection {
    /// The bytes to and from the server.
    pub stream: DuplexStream,
    /// The session as the API lists it.
    pub record: Arc<SessionRecord>,
    /// The session's task.
    pub task: JoinHandle<SessionEnd>,
}

/// A protocol client for the shared test cases. It uses the path `cam`.
#[expect(async_fn_in_trait, reason = "tests run on one thread")]
pub trait TestClient: Sized {
    /// Connects, up to the first request that needs a permit.
    async fn connect(node: &TestNode) -> Self;

    /// Starts reading or publishing, as `joe` if there is a password. Returns whether the server accepted.
    async fn begin(&mut self, role: Role, password: Option<&str>) -> bool;

    /// Publishes a frame whose bytes are all `number`.
    async fn send_frame(&mut self, number: u8);

    /// The number of the next frame; `None` when the server ends the stream.
    async fn next_frame(&mut self) -> Option<u8>;

    /// A request that is always answered.
    fn ping() -> Vec<u8>;

    /// Input that ends the session.
    fn malformed() -> Vec<u8>;

    /// The client's end of the session.
    fn connection(&mut self) -> &mut TestConnection;
}

impl TestNode {
    /// Pauses the runtime's clock: from now on time passes only while all tasks wait.
    pub fn start(yaml: &str) -> Self {
        let TestFabric { fabric, config, conversions, ownership } = TestFabric::start(yaml);
        let backend = Arc::<TestBackend>::default();
        let hooks = crate::hooks::Hooks::new(config.clone(), "a", actix_rt::Arbiter::current(), None);
        let services = Services {
            data_folder: weft_base::state::DataFolder::default(),
            renditions: weft_media::rendition::Renditions::new(fabric.clock()),
            transcoders: weft_media::transcode::Transcoders::new(fabric.clone(), config.clone()),
            fabric,
            authenticator: backend.clone(),
            conversions,
            admission: Arc::default(),
            audit: crate::audit::AuditTrail::new("a", hooks.clone(), config.clone(), Default::default()),
            config,
            hooks,
            faults: None,
            probes: crate::http::HealthProbes::default(),
            playback: crate::http::PlaybackLink::default(),
            footage: crate::replay::FootageLink::default(),
            player: crate::http::PlayerLink::default(),
            http_streams: Arc::default(),
            cameras: Arc::default(),
            posts: DataPosts::default(),
            snapshots: Arc::default(),
            signer: super::token::TokenSigner::default(),
            capacity: super::capacity::NodeCapacity::default(),
        };
        Self { services: Arc::new(services), worker: Worker::start(0), backend, ownership }
    }

    /// Creates a server without sockets.
    pub fn server<S: ProtocolServer>(&self) -> Arc<S> {
        let settings = S::prepare(&self.services.config.load(), &Sockets::default()).unwrap();
        Arc::new(S::new(self.services.clone(), settings).unwrap())
    }

    /// Starts a session on an in-memory connection.
    pub fn connect<S: StreamSession>(&self, open: impl FnOnce(Accepted) -> S) -> TestConnection {
        let (stream, server_end) = tokio::io::duplex(PIPE_BYTES);
        let (reader, writer) = tokio::io::split(server_end);
        let mut session =
            open(Accepted { peer: PEER, is_proxied: false, local_ip: PEER.ip(), local_port: 554, is_encrypted: false });
        let (record, admitted) =
            (session.connection().record.clone(), self.services.admission.admit(PORT, PEER.ip()).unwrap());
        TestConnection {
            stream,
            record,
            task: actix_rt::spawn(StreamLoop::new(session, admitted, reader, writer).run()),
        }
    }

    /// Publishes `cam` without a protocol.
    pub async fn publish(&self) -> Publication {
        publish(&self.services.fabric).await
    }
}

impl TestConnection {
    /// Waits up to `seconds` for the session to end, and returns the reason.
    pub async fn ended_within(&mut self, seconds: u64) -> SessionEnd {
        tokio::time::timeout(Duration::from_secs(seconds), &mut self.task).await.expect("the session ends").unwrap()
    }
}

#[async_trait]
impl Authenticator for TestBackend {
    async fn check(&self, request: &AuthRequest<'_>) -> AuthDecision {
        let (delay, wanted) = (*self.auth_delay.lock(), *self.password.lock());
        sleep(delay).await;
        let user = match (wanted, &request.credentials) {
            (None, _) => None,
            (Some(wanted), Some(Credentials::Password { user, password })) if *password == wanted => Some(*user),
            (Some(wanted), Some(Credentials::Proof { user, proof })) if proof.fits(wanted) => Some(*user),
            (_, None) => return AuthDecision::Refuse(AuthError::NoCredentials),
            _ => return AuthDecision::Refuse(AuthError::WrongCredentials),
        };
        let mut revoked = self.revoker.subscribe();
        let lease = Lease::new(Grant::Anonymous, async move { revoked.changed().await.unwrap_or(()) });
        AuthDecision::Allow { user: user.map(Arc::from), lease: Some(lease), path: None, bitrate_max: None }
    }
}

/// A publisher's record in which no two values are the same, for tests of the API's shapes.
pub fn sample_record<D>(kind: &'static SessionKind, details: D) -> SessionRecord<D> {
    let mut record = SessionRecord::new(kind, PEER, details);
    (record.id, record.parent, record.created) = (Uuid::from_u128(9), Some(Uuid::from_u128(2)), UNIX_EPOCH);
    record.grant(&Permit { path: cam(), query: "a=b".into(), user: "joe".into(), bitrate_max: None, lease: None });
    record.set_role(Some(Role::Publisher));
    record.set_user_agent("VLC");
    record.counters = Arc::new(SessionCounters {
        inbound_bytes: 1.into(),
        inbound_packets: 2.into(),
        inbound_lost: 3.into(),
        inbound_in_error: 4.into(),
        inbound_jitter: 5.5f64.to_bits().into(),
        inbound_rtcp: 6.into(),
        inbound_rtcp_in_error: 7.into(),
        outbound_bytes: 8.into(),
        outbound_packets: 9.into(),
        outbound_reported_lost: 10.into(),
        outbound_discarded: 11.into(),
        outbound_rtcp: 12.into(),
        outbound_repeated: 13.into(),
    });
    record
}
