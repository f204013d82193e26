//! Handles the `publish` and `play` commands.

use tracing::info;
use weft_cluster::{PublishError, SubscribeError, Subscription};
use weft_media::egress::reader_start::ClientLibrary;
use weft_media::ingress::flv::FlvIngress;
use weft_proto::challenge::ChallengeProof;
use weft_proto::media::Track;
use weft_proto::rtmp::tag::codec_support;
use weft_proto::rtmp::{self, AdobeLogin, ClientCapabilities, Outcome, PendingRequest};
use weft_serve::auth::Credentials;
use weft_serve::data::DataForms;
use weft_serve::session::SessionEnd;
use weft_serve::session::permit::{Permit, PermitRequest, Refusal, Role, standby_rank};
use weft_serve::view::{hint_if_without_video, with_transcode_hint};

use super::api::PLAIN;
use super::play::{Player, choose};
use super::session::{Activity, Session};

impl Session {
    /// Accepts or rejects a `publish` command.
    pub(super) fn publish(&mut self, pending: PendingRequest, path: String, query: String) {
        let standby = standby_rank(&query);
        let permit = self.permit(Role::Publisher, path.clone(), query);
        self.respond_later(pending, Role::Publisher, path, permit, |session, pending, permit| {
            let (standby, info) = (standby?, session.record.info());
            session.connection.services.fabric.may_publish(&permit.path, &info.identity, standby.is_some())?;
            session.reader.allow_media();
            session.accept(pending, Role::Publisher);
            let publishing =
                FlvIngress::new(permit.path, info, standby, &session.server.colors, session.connection.now());
            session.activity = Activity::Publishing(Box::new(publishing));
            Ok(())
        });
    }

    /// Accepts or rejects a `play` command.
    pub(super) fn play(&mut self, pending: PendingRequest, path: String, query: String) {
        // Players all identify as Flash, but those based on libavformat or librtmp do not advertise Enhanced RTMP.
        let capabilities = self.capabilities();
        let library = if capabilities.is_enhanced() { ClientLibrary::Other } else { ClientLibrary::Libavformat };
        let join = library.join(None);
        let permit = self.permit(Role::Reader, path.clone(), query);
        let (services, record, worker) = (self.connection.services.clone(), self.record.clone(), self.worker.clone());
        let work = async move {
            services.check_capacity(record.peer)?;
            let permit = permit.await?;
            services.check_capacity(record.peer)?;
            let accepts = |track: &Track| codec_support(&track.codec).is_some_and(|codec| capabilities.takes(codec));
            let viewer = services.viewer(&permit, record.info());
            Ok((viewer.subscribe((join, worker.gate()), accepts).await?, viewer.data_forms()))
        };
        self.respond_later(pending, Role::Reader, path, work, |session, pending, (subscription, forms)| {
            session.start_playing(pending, subscription, forms)
        });
    }

    fn start_playing(
        &mut self,
        pending: &PendingRequest,
        subscription: Subscription,
        forms: DataForms,
    ) -> Result<(), Refusal> {
        let capabilities = self.capabilities();
        let outputs = choose(subscription.tracks(), &capabilities);
        let left_out = subscription.tracks().iter().zip(&outputs).filter(|(_, output)| output.is_none());
        let left_out = left_out.map(|((_, track), _)| track.codec.label()).collect::<Vec<_>>().join(", ");
        if outputs.iter().all(Option::is_none) {
            return Err(Refusal::Unsupported(with_transcode_hint(
                format!("the client supports none of the codecs ({left_out})"),
                subscription.tracks(),
            )));
        }
        self.accept(pending, Role::Reader);
        let (path, peer) = (subscription.stream().path(), self.record.peer);
        info!(%path, session = %self.record.id, %peer, protocol = self.record.kind.protocol, user = self.record.user(), "reader joined");
        if !left_out.is_empty() {
            let hint = hint_if_without_video(subscription.tracks(), |id, _| outputs[usize::from(id.0)].is_some());
            info!(%path, session = %self.record.id, %peer, tracks = left_out, hint, "skipping tracks that the reader cannot receive");
        }
        let egress = self.server.egresses.of(subscription.stream());
        let player = Player::new(subscription, &self.worker, egress, outputs, pending.stream_id()).with_data(forms);
        let mut player = if capabilities.is_enhanced() { player.with_colors(&self.server.colors) } else { player };
        player.reading.mark_tcp_viewer();
        player.send_metadata(&mut self.connection.write_queue);
        self.activity = Activity::Playing(Box::new(player));
        Ok(())
    }

    /// Requests a permit and records it in the session.
    fn permit(&self, role: Role, path: String, query: String) -> impl Future<Output = Result<Permit, Refusal>> + use<> {
        if let Some(client) = self.machine.client() {
            self.record.set_user_agent(&client.version);
        }
        let (services, record) = (self.connection.services.clone(), self.record.clone());
        let login = self.machine.client().and_then(|client| client.login.clone());
        async move {
            let proof;
            let credentials = match &login {
                Some(AdobeLogin::Response(response)) => {
                    proof = ChallengeProof::adobe(response);
                    Some(Credentials::Proof { user: &response.user, proof: &proof })
                }
                _ => None,
            };
            let (path, query, user_agent) = (&*path, &*query, &*record.status().user_agent);
            let (protocol, peer, id) = (PLAIN.protocol, record.peer, Some(record.id));
            let request =
                PermitRequest { role, path, query, protocol, peer, credentials, id, user_agent, needs_login: false };
            services.permit(request).await.inspect(|permit| record.grant(permit))
        }
    }

    /// Passes the result of `work` to `begin`. If either refuses, notifies the client and closes the connection. `role`
    /// and `path` are only logged.
    fn respond_later<T: 'static>(
        &mut self,
        pending: PendingRequest,
        role: Role,
        path: String,
        work: impl Future<Output = Result<T, Refusal>> + 'static,
        begin: impl FnOnce(&mut Self, &PendingRequest, T) -> Result<(), Refusal> + 'static,
    ) {
        self.connection.defer(work, move |session, result| {
            let Err(refusal) = result.and_then(|value| begin(session, &pending, value)) else { return Ok(()) };
            session.record.log_refusal(role.as_str(), session.connection.services.loggable_path(role, &path), &refusal);
            session.answer(&pending, Outcome::Refused(status_of(&refusal)));
            Err(SessionEnd::Refused)
        });
    }

    fn accept(&mut self, pending: &PendingRequest, role: Role) {
        self.connection.establish();
        self.record.set_role(Some(role));
        self.answer(pending, Outcome::Accepted);
    }

    fn answer(&mut self, pending: &PendingRequest, outcome: Outcome) {
        let mut actions = Vec::new();
        self.machine.answer(pending, outcome, &mut actions);
        self.send_all(actions);
    }

    fn capabilities(&self) -> ClientCapabilities {
        self.machine.client().map(|client| client.capabilities.clone()).unwrap_or_default()
    }
}

/// Maps a refusal to an RTMP status.
pub(super) const fn status_of(refusal: &Refusal) -> rtmp::RejectReason {
    match refusal {
        Refusal::InvalidPath(_) | Refusal::Malformed(_) => rtmp::RejectReason::BadName,
        // Only permanent errors map to `Denied`, because encoders do not retry after it.
        Refusal::Auth(error) if !error.is_temporary() => rtmp::RejectReason::Denied(error.as_str()),
        Refusal::Publish(PublishError::AlreadyPublished | PublishError::Pulled) => rtmp::RejectReason::Taken,
        Refusal::Publish(PublishError::NotConfigured)
        | Refusal::Subscribe(SubscribeError::NoStream | SubscribeError::NotConfigured) => rtmp::RejectReason::NotFound,
        Refusal::Unsupported(_) | Refusal::Publish(PublishError::NoRandomAccess(_)) => rtmp::RejectReason::NoTracks,
        Refusal::Subscribe(SubscribeError::TooManyReaders) => rtmp::RejectReason::Full,
        Refusal::Subscribe(SubscribeError::NodeFull) => rtmp::RejectReason::ServerFull,
        Refusal::Publish(PublishError::PoolNode) => rtmp::RejectReason::ViewersOnly,
        Refusal::Auth(_) | Refusal::Publish(_) | Refusal::Subscribe(_) => rtmp::RejectReason::Unavailable,
    }
}
