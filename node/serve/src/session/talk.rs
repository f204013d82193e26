//! Lets a client talk through a camera: it publishes audio to `PATH/.talk`, over any protocol, with the permission `talk`.
//!
//! The permit opens the camera's speaker, so that a refusal can say why. The camera's owner then reads that path.

use std::net::IpAddr;
use std::time::Duration;

use futures_util::future::select;
use weft_cluster::path::{Identity, SessionInfo};
use weft_proto::id::PathName;

use super::Services;
use super::permit::{Permit, Refusal};
use crate::audit::{AuditAct, AuditEvent};
use crate::auth::{Action, Lease};
use crate::camera::{CameraCommand, CameraError, CameraResult};

/// How often a talker's node checks that the speaker is still open.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Services {
    /// Sends a command to a path's camera. A source that is pulled on demand is started for it.
    pub async fn command_camera(&self, path: &PathName, command: CameraCommand) -> CameraResult {
        let result = self.cameras.send(&self.fabric, path, command.clone()).await;
        let is_on_demand = || self.config.load().path(path).is_some_and(|(_, path)| path.on_demand().is_some());
        if result != Err(CameraError::Offline) || !is_on_demand() {
            return result;
        }
        let identity = Identity { user: String::new(), address: None };
        let demand =
            self.fabric.demand(path.clone(), SessionInfo { kind: "camera", id: String::new(), identity }).await;
        let _demand = demand.map_err(|_| CameraError::Offline)?;
        self.cameras.send(&self.fabric, path, command).await
    }

    /// Opens the speaker for a permit to talk. The permit then ends when the speaker closes.
    pub(super) async fn open_talk(&self, permit: Permit, address: IpAddr) -> Result<Permit, Refusal> {
        let camera = permit.path.original();
        let act = self.audit.begin(AuditEvent::new(
            AuditAct::Use(Action::Talk),
            &permit.user,
            Some(address),
            camera.as_str(),
        ));
        act.finish(self.open_speaker(permit).await)
    }

    async fn open_speaker(&self, permit: Permit) -> Result<Permit, Refusal> {
        let camera = permit.path.original();
        if self.config.load().path(&permit.path).is_none() {
            return Err(Refusal::Unsupported("talking needs a `source` with rtsp:// or onvif://".into()));
        }
        let opened = self.command_camera(&camera, CameraCommand::OpenTalk).await;
        opened.map_err(|error| Refusal::Unsupported(error.to_string()))?;
        let cameras = self.cameras.clone();
        let fabric = self.fabric.clone();
        let closed = async move {
            tokio::time::sleep(CHECK_INTERVAL).await;
            while cameras.send(&fabric, &camera, CameraCommand::CheckTalk).await.is_ok() {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        };
        let revoked = permit.clone().revoked();
        let ended = async move { drop(select(Box::pin(closed), Box::pin(revoked)).await) };
        Ok(Permit { lease: Some(Lease::new(permit.grant().clone(), ended)), ..permit })
    }
}
