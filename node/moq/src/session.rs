//! One connection, which reads or publishes one path: the first that it asks for or offers.

use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use moq_net::goaway::Goaway;
use moq_net::{PathOwned, SessionError, announce, origin};
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info};
use weft_cluster::path::EndReason;
use weft_serve::auth::Credentials;
use weft_serve::http::ErrorCode;
use weft_serve::io::telemetry::refusals::RefusedClient;
use weft_serve::io::worker::admission::AdmissionGuard;
use weft_serve::limits::HANDSHAKE_TIMEOUT;
use weft_serve::pull::labels;
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role, standby_rank};
use weft_serve::session::registry::{Registration, SessionRecord};
use weft_serve::session::{Services, SessionEnd};

use crate::api::{KIND, SessionDetails};
use crate::egress::Attendance;
use crate::handshake::{self, Client, client_address};
use crate::ingress::{BroadcastIngress, IngressError};
use crate::limits::{ANNOUNCEMENTS_MAX, REQUEST_FRAMES_MAX, REQUEST_FRAMES_PER_SECOND_MAX};
use crate::quic::{self, Disconnect, MoqTransport};
use crate::server::LocalServer;

/// How often a session's traffic is counted and checked. A client without a permit is watched more closely.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The time in which the frames that came before a publisher's close reach the stream.
const CLOSE_GRACE: Duration = Duration::from_millis(50);

/// How long the reason for an end may take to reach the client.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);

struct Session {
    local: Rc<LocalServer>,
    client: Client,
    record: Registration<SessionDetails>,
}

/// The first thing that a client does.
enum Intent {
    Read(origin::Request),
    Publish(PathOwned),
}

#[derive(Debug, thiserror::Error)]
enum Ending {
    #[error(transparent)]
    Refused(Refusal),
    #[error(transparent)]
    Ended(#[from] SessionEnd),
}

/// Runs a connection to its end. `handshaking` counts it until its address is proven.
pub(crate) async fn serve(
    local: Rc<LocalServer>,
    incoming: quinn::Incoming,
    transport: MoqTransport,
    mut admitted: AdmissionGuard,
    handshaking: Rc<()>,
) {
    let peer = incoming.remote_address();
    let connection = match timeout(HANDSHAKE_TIMEOUT, incoming.into_future()).await {
        Ok(Ok(connection)) => connection,
        Ok(Err(error)) => return debug!(%peer, "MoQ: the QUIC handshake has failed: {error}"),
        Err(_) => return debug!(%peer, "MoQ: the QUIC handshake has timed out"),
    };
    drop(handshaking);
    let peer = client_address(&connection);
    let client = match timeout(HANDSHAKE_TIMEOUT, handshake::accept(&local.server, connection, transport)).await {
        Ok(Ok(client)) => client,
        Ok(Err(error)) => return RefusedClient { who: "client", protocol: KIND.protocol, path: "", peer }.log(error),
        Err(_) => return debug!(%peer, "MoQ: the handshake has timed out"),
    };

    let details = SessionDetails { transport, version: client.session.version() };
    let record = local.server.sessions.add(SessionRecord::new(&KIND, peer, details));
    record.set_user_agent(&client.request.user_agent);
    record.attach_hooks(&local.server.services);
    let session = Session { local, client, record };
    let Err(ending) = tokio::select! {
        biased;
        reason = poll_fn(|cx| session.record.poll_stopped(cx)) => Err(SessionEnd::Stopped(reason).into()),
        ended = session.run(&mut admitted) => ended,
        end = session.watch() => Err(end.into()),
    };
    session.close(&ending).await;
}

impl Session {
    fn services(&self) -> &Arc<Services> {
        &self.local.server.services
    }

    async fn run(&self, admitted: &mut AdmissionGuard) -> Result<Infallible, Ending> {
        let mut announced = self.client.offered.consume().announced();
        let intent = timeout(HANDSHAKE_TIMEOUT, self.intent(&mut announced)).await;
        let intent = intent.map_err(|_| SessionEnd::TimedOut("the client neither reads nor publishes"))??;
        let (role, path) = match &intent {
            Intent::Read(request) => (Role::Reader, self.client.request.path_of(request.path().as_str())),
            Intent::Publish(name) => (Role::Publisher, self.client.request.path_of(name.as_str())),
        };
        let serve = async {
            let permit = self.permit(role, &path).await?;
            admitted.establish();
            match intent {
                Intent::Read(request) => self.read(&permit, request).await,
                Intent::Publish(name) => self.publish(&permit, name).await,
            }
        };
        let ended = tokio::select! {
            biased;
            ended = serve => ended,
            end = refuse_announcements(announced) => Err(end.into()),
        };
        if let Err(Ending::Refused(refusal)) = &ended {
            // Users put the query into the broadcast's name by mistake, with its password.
            let path = path.split('?').next().unwrap_or_default();
            self.record.log_refusal(role.as_str(), self.services().loggable_path(role, path), refusal);
        }
        ended
    }

    async fn intent(&self, announced: &mut announce::Consumer) -> Result<Intent, SessionEnd> {
        tokio::select! {
            Ok(request) = self.client.requested.requested_broadcast() => Ok(Intent::Read(request)),
            Some(update) = announced.next() => Ok(Intent::Publish(update.prefix)),
            else => Err(SessionEnd::Closed),
        }
    }

    async fn permit(&self, role: Role, path: &str) -> Result<Permit, Refusal> {
        if role == Role::Reader {
            self.services().check_capacity(self.record.peer)?;
        }
        let request = &self.client.request;
        let request = PermitRequest {
            role,
            path,
            query: &request.query,
            protocol: KIND.protocol,
            peer: self.record.peer,
            credentials: request.credentials.as_ref().map(Credentials::from),
            id: Some(self.record.id),
            user_agent: &request.user_agent,
            needs_login: false,
        };
        let permit = self.services().permit(request).await?;
        self.record.grant(&permit);
        Ok(permit)
    }

    async fn read(&self, permit: &Permit, request: origin::Request) -> Result<Infallible, Ending> {
        let SessionRecord { id, peer, counters, .. } = &**self.record;
        self.services().check_capacity(*peer).map_err(Refusal::from)?;
        let Attendance { handle, feed, _listing } = self.local.attend(permit, self.record.info()).await?;
        self.record.set_role(Some(Role::Reader));
        info!(path = %permit.path, session = %id, %peer, protocol = KIND.protocol, user = self.record.user(), "reader joined");
        let name = request.path().to_owned();
        request.accept(&feed.broadcast);

        let mut checks = tokio::time::interval(CHECK_INTERVAL);
        let end = loop {
            tokio::select! {
                // The feed may have ended for the same reason as this reader, whose own is more exact.
                reason = feed.ended() => break handle.ended().unwrap_or(reason),
                Ok(request) = self.client.requested.requested_broadcast() => {
                    if *request.path() == name {
                        request.accept(&feed.broadcast);
                    } else {
                        request.reject(moq_net::Error::Unsupported);
                    }
                }
                _ = checks.tick() => {
                    handle.count_sent(quic::count_traffic(&self.client.transport, counters));
                    if let Some(reason) = handle.ended() {
                        break reason;
                    }
                    if handle.take_drain() {
                        self.send_elsewhere();
                    }
                }
            }
        };
        Err(SessionEnd::Fabric(end).into())
    }

    async fn publish(&self, permit: &Permit, name: PathOwned) -> Result<Infallible, Ending> {
        let SessionRecord { id, peer, counters, .. } = &**self.record;
        let services = self.services();
        let standby = standby_rank(&permit.query)?;
        let info = self.record.info();
        services.fabric.may_publish(&permit.path, &info.identity, standby.is_some()).map_err(Refusal::from)?;
        self.record.set_role(Some(Role::Publisher));
        quic::allow_media(&self.client.transport);

        let read_timeout = services.config.load().read_timeout;
        let publish = async {
            let offered = self.client.offered.consume();
            let mut ingress = BroadcastIngress::open(&offered, &name, permit.path.clone(), read_timeout).await?;
            let tracks = ingress.first_tracks().await?;
            let labels = labels(&tracks);
            let claim = services.fabric.publish_as(permit.path.clone(), info, tracks, standby);
            let publication = claim.await.map_err(Refusal::from)?;
            info!(path = %permit.path, session = %id, %peer, protocol = KIND.protocol, tracks = labels, user = self.record.user(), "publisher joined");
            Err(ingress.publish(publication, &self.local.server.cache, || self.send_elsewhere()).await.into())
        };
        let count = async {
            loop {
                quic::count_traffic(&self.client.transport, counters);
                sleep(CHECK_INTERVAL).await;
            }
        };
        tokio::select! {
            ended = publish => ended,
            never = count => never,
        }
    }

    /// Waits until the connection ends, or a client that does not publish sends more than requests need.
    async fn watch(&self) -> SessionEnd {
        let connection: &quinn::Connection = &self.client.transport;
        let begun = Instant::now();
        let flood = async {
            loop {
                let role = self.record.role();
                let allowed = REQUEST_FRAMES_MAX + begun.elapsed().as_secs() * REQUEST_FRAMES_PER_SECOND_MAX;
                match role {
                    Some(Role::Publisher) => std::future::pending().await,
                    _ if connection.stats().frame_rx.stream > allowed => break,
                    Some(Role::Reader) => sleep(CHECK_INTERVAL).await,
                    None => sleep(IDLE_CHECK_INTERVAL).await,
                }
            }
        };
        let disconnect = tokio::select! {
            disconnect = self.client.task.ended() => disconnect,
            () = flood => return SessionEnd::Protocol("too many requests".into()),
        };
        if self.record.role() == Some(Role::Publisher) {
            sleep(CLOSE_GRACE).await;
        }
        match disconnect {
            Disconnect::Closed(_) => SessionEnd::Closed,
            Disconnect::TimedOut => SessionEnd::TimedOut("no packets from the client"),
            Disconnect::Failed(why) => SessionEnd::Broken(io::Error::other(why)),
        }
    }

    /// Asks the client of a draining node to move. One that has pinned this node's certificate could not use another
    /// node, so it stays until the drain's deadline.
    fn send_elsewhere(&self) {
        if self.local.server.settings.load().is_self_signed {
            return;
        }
        let host = self.services().fabric.elsewhere();
        let Some((mut url, host)) = self.client.request.url.clone().zip(host) else { return };
        if url.set_host(Some(&host)).is_ok() {
            // It fails only for a URL that is too long, or for a second drain.
            let _ = self.client.session.drain().send(Goaway::redirect(url));
        }
    }

    /// Tells the client why its session ends, as `CODE: message`.
    async fn close(self, ending: &Ending) {
        let Self { client, record, local } = self;
        // The traffic since the last check would otherwise not be billed.
        quic::count_traffic(&client.transport, &record.counters);
        record.log_end(ending);
        drop(record);
        let code = match ending {
            Ending::Refused(refusal) => refusal.code(),
            Ending::Ended(SessionEnd::Fabric(EndReason::PublisherGone)) => ErrorCode::NoStream,
            Ending::Ended(_) => ErrorCode::Unavailable,
        };
        // Libraries stop reconnecting at this code.
        let is_unauthorized = matches!(code, ErrorCode::Unauthorized | ErrorCode::Forbidden | ErrorCode::InvalidToken);
        let number = if is_unauthorized { SessionError::Unauthorized } else { SessionError::Cancel }.to_code();
        let reason = format!("{}: {ending}", code.name());
        client.transport.close(number, reason.as_bytes());
        let connection = quinn::Connection::clone(&client.transport);
        let _ = timeout(GOODBYE_TIMEOUT, connection.closed()).await;
        connection.close(number.into(), b"");
        drop(client);
        local.server.cache.report();
    }
}

/// Ignores a client's further announcements, and ends the session if there are too many.
async fn refuse_announcements(mut announced: announce::Consumer) -> SessionEnd {
    for _ in 0..ANNOUNCEMENTS_MAX {
        if announced.next().await.is_none() {
            return std::future::pending().await;
        }
    }
    SessionEnd::Protocol("a connection carries one path, but the client announces many".into())
}

impl From<Refusal> for Ending {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<IngressError> for Ending {
    fn from(error: IngressError) -> Self {
        Self::Ended(match error {
            IngressError::Finished => SessionEnd::Closed,
            IngressError::Fabric(reason) => SessionEnd::Fabric(reason),
            IngressError::TimedOut(what) => SessionEnd::TimedOut(what),
            IngressError::Unusable(why) => SessionEnd::Failed(why),
        })
    }
}
