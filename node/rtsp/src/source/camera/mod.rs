//! Controls a camera while its stream is pulled.
//!
//! `onvif` turns an `onvif://` URL into that of a stream, with the requests of `soap`. A task beside the stream then
//! follows the camera's `events`, and takes commands for `ptz` and `talk`. A plain RTSP source has only `talk`.
//! `discovery` searches the network.

pub(crate) mod discovery;
mod events;
mod onvif;
mod ptz;
mod soap;
mod talk;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use weft_serve::camera::{CameraCommand, CameraError, CameraInbox};
use weft_serve::pull::{PullContext, SourceEnd, SourceRegistry, SourceStatus, without_secrets};
use weft_serve::session::Services;

use self::onvif::OnvifCamera;
use self::talk::Speaker;

/// How long a source that ends waits for its camera to be stopped and released. That continues if it takes longer.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(400);

/// The moves that may wait while a camera is slow.
const MOVES_QUEUED_MAX: usize = 4;

/// What the parts of the control task share.
struct ControlContext {
    services: Arc<Services>,
    /// The context of the stream, with a status of its own and a token that is cancelled when the stream ends.
    pull: PullContext,
    /// The status of the stream.
    source: Arc<SourceStatus>,
}

/// Pulls the source and returns the reason it ended.
pub(crate) async fn pull(services: &Arc<Services>, pull: &PullContext) -> SourceEnd {
    if !pull.config.is_onvif() {
        return pull_controlled(services, pull, None).await;
    }
    let connected = pull.stop.run_until_cancelled(Box::pin(OnvifCamera::connect(pull))).await;
    match connected.unwrap_or(Err(SourceEnd::Stopped)) {
        Ok((camera, url)) => {
            Box::pin(pull_controlled(services, &PullContext { url: url.into(), ..pull.clone() }, Some(camera.into())))
                .await
        }
        Err(end) => end,
    }
}

async fn pull_controlled(services: &Arc<Services>, pull: &PullContext, camera: Option<Box<OnvifCamera>>) -> SourceEnd {
    if pull.path.is_companion() {
        return super::pull(pull).await;
    }
    let stop = CancellationToken::new();
    let record = SourceRegistry::default().record(&pull.path, &pull.url);
    let stopper = stop.clone().drop_guard();
    let context = Rc::new(ControlContext {
        services: services.clone(),
        pull: PullContext { stop, record, ..pull.clone() },
        source: pull.record.clone(),
    });
    // In a task of its own, it is not polled for every packet.
    let task = actix_rt::spawn(control(context, services.cameras.register(&pull.path), camera));
    let end = super::pull(pull).await;
    drop(stopper);
    pull.record.set_event_failure(None);
    let _ = timeout(RELEASE_TIMEOUT, task).await;
    end
}

async fn control(context: Rc<ControlContext>, mut inbox: CameraInbox, camera: Option<Box<OnvifCamera>>) {
    let context = &context;
    let camera = camera.as_deref();
    let (moves, steering) = camera
        .filter(|camera| camera.ptz.is_some())
        .map(|camera| {
            let (moves, queued) = mpsc::channel(MOVES_QUEUED_MAX);
            (moves, Box::pin(ptz::steer(context, camera, queued)))
        })
        .unzip();
    let dispatch = async move {
        let speaker = Rc::new(Speaker::new(context.clone()));
        while let Some((command, reply)) = context.pull.stop.run_until_cancelled(inbox.requests.recv()).await.flatten()
        {
            // A reply fails only if its caller has left.
            match (command, &moves) {
                (CameraCommand::OpenTalk, _) => drop(actix_rt::spawn(speaker.clone().serve(reply))),
                (CameraCommand::CheckTalk, _) => drop(reply.send(speaker.check())),
                (CameraCommand::Ptz(command), Some(moves)) => {
                    if let Err(refused) = moves.try_send((command, reply)) {
                        drop(refused.into_inner().1.send(Err(CameraError::Silent)));
                    }
                }
                (CameraCommand::Ptz(_), None) => {
                    drop(reply.send(Err(CameraError::Unsupported("the camera cannot pan, tilt or zoom".into()))));
                }
            }
        }
    };
    let events = camera.map(|camera| Box::pin(events::follow(context, camera)));
    tokio::join!(dispatch, OptionFuture::from(steering), OptionFuture::from(events));
}

impl ControlContext {
    /// Describes an error. A camera may repeat the password in it.
    fn explain(&self, error: &impl ToString) -> String {
        without_secrets(&error.to_string(), &self.pull.url)
    }
}
