//! Controls a camera while its stream is pulled.
//!
//! `weft_onvif` turns an `onvif://` URL into that of a stream. A task beside the stream then follows the camera's events,
//! and takes commands for PTZ and `talk`. A plain RTSP source has only `talk`.

mod talk;

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use weft_cluster::task::spawn_local;
use weft_onvif::{DeviceChannel, OnvifDevices};
use weft_serve::camera::{CameraCommand, CameraError, CameraInbox};
use weft_serve::pull::{PullContext, SourceEnd, without_secrets};
use weft_serve::session::Services;

use self::talk::Speaker;

/// How long a source that ends waits for its camera to be stopped and released. That continues if it takes longer.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(400);

/// The moves that may wait while a camera is slow.
const MOVES_QUEUED_MAX: usize = 4;

/// Pulls the source and returns the reason it ended.
pub(crate) async fn pull(services: &Arc<Services>, devices: &OnvifDevices, pull: &PullContext) -> SourceEnd {
    if !pull.config.is_onvif() {
        return pull_controlled(services, pull, None).await;
    }
    let opened = pull.stop.run_until_cancelled(Box::pin(devices.open(pull, &services.cameras.streams))).await;
    let camera = match opened.unwrap_or(Err(SourceEnd::Stopped)) {
        Ok(camera) => Box::new(camera),
        Err(end) => return end,
    };
    let stream = PullContext { url: camera.url.to_string(), ..pull.clone() };
    match Box::pin(pull_controlled(services, &stream, Some(camera))).await {
        // The stream's URL may have a password that the source lacks.
        SourceEnd::Server(message) => SourceEnd::Server(without_secrets(&message, &stream.url)),
        end => end,
    }
}

async fn pull_controlled(
    services: &Arc<Services>,
    pull: &PullContext,
    camera: Option<Box<DeviceChannel>>,
) -> SourceEnd {
    if pull.path.is_companion() {
        return pull_sub_stream(services, pull, camera.as_deref()).await;
    }
    let stop = CancellationToken::new();
    let stopper = stop.clone().drop_guard();
    let context = PullContext { stop, ..pull.clone() };
    // In a task of its own, it is not polled for every packet.
    let task = spawn_local(control(services.clone(), context, services.cameras.register(&pull.path), camera));
    let end = super::pull(pull).await;
    drop(stopper);
    let _ = timeout(RELEASE_TIMEOUT, task).await;
    end
}

/// The main stream has the camera's events and controls.
async fn pull_sub_stream(services: &Services, pull: &PullContext, camera: Option<&DeviceChannel>) -> SourceEnd {
    let save = async {
        OptionFuture::from(camera.map(|camera| camera.save_stream(&services.cameras.streams, pull))).await;
        std::future::pending().await
    };
    tokio::select! {
        end = super::pull(pull) => end,
        never = save => never,
    }
}

/// `pull` is stopped when the stream ends.
async fn control(
    services: Arc<Services>,
    pull: PullContext,
    mut inbox: CameraInbox,
    camera: Option<Box<DeviceChannel>>,
) {
    // A standby leaves the camera's events and controls to the path's owner.
    let mut assignments = pull.fabric.assignments();
    let assigned = assignments.wait_for(|all| all.binary_search_by(|it| it.path.cmp(&pull.path)).is_ok());
    if pull.stop.run_until_cancelled(assigned).await.is_none() {
        return;
    }
    let camera = camera.as_deref();
    if let Some(camera) = camera.filter(|camera| camera.lacks_service()) {
        // Talk and the fallback recording work meanwhile. PTZ and events then start without interrupting the stream.
        let meanwhile = PullContext { stop: pull.stop.child_token(), ..pull.clone() };
        let wait = async {
            pull.stop.run_until_cancelled(Box::pin(camera.wait_for_service(&pull.path))).await;
            meanwhile.stop.cancel();
        };
        tokio::join!(wait, serve(&services, &meanwhile, &mut inbox, Some(camera)));
    }
    if !pull.stop.is_cancelled() {
        serve(&services, &pull, &mut inbox, camera).await;
    }
}

/// Takes commands and follows events until `pull` is stopped.
async fn serve(services: &Arc<Services>, pull: &PullContext, inbox: &mut CameraInbox, camera: Option<&DeviceChannel>) {
    let (moves, steering) = camera
        .filter(|camera| camera.has_ptz())
        .map(|camera| {
            let (moves, queued) = mpsc::channel(MOVES_QUEUED_MAX);
            (moves, Box::pin(camera.steer(&pull.path, queued)))
        })
        .unzip();
    let dispatch = async move {
        let speaker = Rc::new(Speaker::new(pull));
        while let Some((command, reply)) = pull.stop.run_until_cancelled(inbox.requests.recv()).await.flatten() {
            // A reply fails only if its caller has left.
            match (command, &moves) {
                (CameraCommand::OpenTalk | CameraCommand::FindSpeaker, _)
                    if camera.is_some_and(DeviceChannel::refuses_login) =>
                {
                    drop(reply.send(Err(CameraError::Failed("the camera no longer accepts the password".into()))));
                }
                (CameraCommand::OpenTalk, _) => drop(spawn_local(speaker.clone().serve(reply))),
                (CameraCommand::FindSpeaker, _) => drop(spawn_local(speaker.clone().find(reply))),
                (CameraCommand::CheckTalk, _) => drop(reply.send(speaker.check())),
                (CameraCommand::Ptz(command), Some(moves)) => {
                    if let Err(refused) = moves.try_send((command, reply)) {
                        drop(refused.into_inner().1.send(Err(CameraError::Silent)));
                    }
                }
                (CameraCommand::Ptz(_), None) if camera.is_some_and(DeviceChannel::lacks_service) => {
                    drop(reply.send(Err(CameraError::Silent)));
                }
                (CameraCommand::Ptz(_), None) => {
                    drop(reply.send(Err(CameraError::Unsupported("the camera cannot pan, tilt or zoom".into()))));
                }
            }
        }
    };
    let events = camera.map(|camera| Box::pin(camera.follow_events(services, pull)));
    let saving = camera.map(|camera| camera.save_stream(&services.cameras.streams, pull));
    tokio::join!(dispatch, OptionFuture::from(steering), OptionFuture::from(events), OptionFuture::from(saving));
}
