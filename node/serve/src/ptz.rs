//! PTZ over HTTP, for the player's port and for the API. A request has a verb, and its parameters in the query.

use std::time::Duration;

use hyper::StatusCode;
use serde::Serialize;
use utoipa::ToSchema;
use weft_config::PathConfig;
use weft_proto::credentials::ClientCredentials;
use weft_proto::id::PathName;
use weft_proto::query::query_value;

use crate::audit::{AuditAct, AuditEvent};
use crate::auth::{Action, AuthError, AuthRequest, Credentials};
use crate::camera::{CameraCommand, CameraError, MOVE_DURATION_MAX, PtzCommand, PtzPreset};
use crate::session::Services;
use crate::session::permit::{Permit, PermitRequest, Refusal};

/// How long a move lasts unless it is repeated.
const MOVE_SECONDS: f32 = 1.5;

const PRESET_CHARS_MAX: usize = 64;

/// What the caller can do with a path's camera.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct CameraControls {
    /// Whether the camera can move, and the caller has the permission `ptz`.
    ptz: bool,
    /// Its presets, if `ptz` is true.
    presets: Vec<PtzPreset>,
    /// Whether the caller has the permission `talk`, and the source has a speaker or cannot be asked.
    talk: bool,
}

/// The title and state that a viewer's page shows for its path.
#[derive(Debug, Default, Serialize)]
pub struct CameraDescription {
    /// Empty if it has none.
    title: String,
    disabled: bool,
}

/// The reason that a request has failed.
#[derive(Debug, thiserror::Error)]
pub enum PtzError {
    /// The verb, a parameter or the path is invalid.
    #[error("{0}")]
    Malformed(String),
    /// The caller lacks the permission.
    #[error(transparent)]
    Auth(AuthError),
    /// The camera has not carried the command out.
    #[error(transparent)]
    Camera(#[from] CameraError),
}

impl PtzError {
    /// The HTTP status.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Malformed(_) | Self::Camera(CameraError::Unsupported(_)) => StatusCode::BAD_REQUEST,
            Self::Auth(error) => error.http_status().0,
            Self::Camera(CameraError::Failed(_)) => StatusCode::CONFLICT,
            Self::Camera(CameraError::Offline | CameraError::Silent) => StatusCode::SERVICE_UNAVAILABLE,
        }
    }
}

impl From<Refusal> for PtzError {
    fn from(refusal: Refusal) -> Self {
        if let Refusal::Auth(error) = refusal { Self::Auth(error) } else { Self::Malformed(refusal.to_string()) }
    }
}

impl Services {
    /// Describes a path to a client that may read it. Any other learns nothing.
    pub async fn describe_camera(&self, request: PermitRequest<'_>) -> Result<CameraDescription, PtzError> {
        let path = PathName::new(request.path).map_err(|error| PtzError::Malformed(error.to_string()))?;
        let config = self.config.load_full();
        // An endpoint is asked only if there is something to tell.
        let found = config.path(&path).filter(|(_, found)| found.is_disabled || !found.title.is_empty());
        Ok(match found {
            Some((_, found)) if self.would_permit(Action::Read, &path, &request).await => {
                CameraDescription { title: found.title.clone(), disabled: found.is_disabled }
            }
            _ => CameraDescription::default(),
        })
    }

    /// Tells a client its controls. One without either permission learns nothing about the path.
    pub async fn camera_controls(&self, request: PermitRequest<'_>) -> Result<CameraControls, PtzError> {
        let path = PathName::new(request.path).map_err(|error| PtzError::Malformed(error.to_string()))?;
        let config = self.config.load_full();
        let source =
            config.path(&path).filter(|_| !path.is_companion()).map(|(_, path)| path).and_then(PathConfig::pulled);
        let talk = source.is_some_and(|it| it.may_take_talk())
            && self.would_permit(Action::Talk, &path, &request).await
            && !self.lacks_speaker(&path).await;
        if !(source.is_some_and(|it| it.is_onvif()) && self.would_permit(Action::Ptz, &path, &request).await) {
            return Ok(CameraControls { talk, ..CameraControls::default() });
        }
        let (ptz, presets) = match self.command_camera(&path, CameraCommand::Ptz(PtzCommand::ListPresets)).await {
            Ok(presets) => (true, presets),
            Err(CameraError::Unsupported(_)) => (false, Vec::new()),
            // Some cameras move, but have no presets.
            Err(CameraError::Failed(_)) => (true, Vec::new()),
            Err(error) => return Err(error.into()),
        };
        Ok(CameraControls { ptz, presets, talk })
    }

    async fn lacks_speaker(&self, path: &PathName) -> bool {
        let found = self.cameras.send(&self.fabric, path, CameraCommand::FindSpeaker).await;
        matches!(found, Err(CameraError::Unsupported(_)))
    }

    async fn would_permit(&self, action: Action, path: &PathName, request: &PermitRequest<'_>) -> bool {
        let &PermitRequest { query, protocol, peer, user_agent, needs_login, .. } = request;
        let in_query = ClientCredentials::from_query(query);
        let credentials = request.credentials.clone().or(in_query.as_ref().map(Credentials::from));
        let path = Some(path);
        let request =
            AuthRequest { action, path, query, protocol, peer, credentials, id: None, user_agent, needs_login };
        self.authenticator.would_allow(&request).await
    }

    /// Carries out `move`, `stop`, `goto` or `save`.
    pub async fn steer_camera(&self, verb: &str, request: PermitRequest<'_>) -> Result<(), PtzError> {
        let query = request.query;
        let address = request.peer.ip();
        let Permit { path, user, .. } = self.permit_action(Action::Ptz, request).await?;
        let mut event = AuditEvent::new(AuditAct::Use(Action::Ptz), &user, Some(address), path.as_str());
        event.detail = verb.to_owned();
        if matches!(verb, "move" | "stop") {
            // A button that is held repeats its move, and then stops.
            event.set_series(());
        }
        let act = self.audit.begin(event);
        act.finish(self.send_ptz(path, verb, query).await)
    }

    async fn send_ptz(&self, path: PathName, verb: &str, query: &str) -> Result<(), PtzError> {
        let command = parse_command(verb, query).map_err(PtzError::Malformed)?;
        if !self.config.load().path(&path).and_then(|(_, path)| path.pulled()).is_some_and(|source| source.is_onvif()) {
            return Err(PtzError::Malformed("PTZ needs a `source` with onvif://".into()));
        }
        Ok(self.command_camera(&path, CameraCommand::Ptz(command)).await.map(drop)?)
    }
}

fn parse_command(verb: &str, query: &str) -> Result<PtzCommand, String> {
    let number = |name: &str, default: f32, least: f32, most: f32| {
        let number = query_value(query, name).map_or(Some(default), |text| text.parse().ok());
        number
            .filter(|it| (least..=most).contains(it))
            .ok_or(format!("`{name}` expects a number from {least} to {most}"))
    };
    let text = |name: &str| {
        let is_valid =
            |text: &String| (1..=PRESET_CHARS_MAX).contains(&text.chars().count()) && !text.contains(char::is_control);
        query_value(query, name).filter(is_valid).ok_or(format!("`{name}` expects 1 to {PRESET_CHARS_MAX} characters"))
    };
    Ok(match verb {
        "move" => {
            let [pan, tilt, zoom] = ["pan", "tilt", "zoom"].map(|axis| number(axis, 0.0, -1.0, 1.0));
            let seconds = number("seconds", MOVE_SECONDS, 0.1, MOVE_DURATION_MAX.as_secs_f32())?;
            match [pan?, tilt?, zoom?] {
                [0.0, 0.0, 0.0] => PtzCommand::Stop,
                speeds => PtzCommand::Move(speeds, Duration::from_secs_f32(seconds)),
            }
        }
        "stop" => PtzCommand::Stop,
        "goto" => PtzCommand::GoToPreset(text("preset")?),
        "save" => PtzCommand::SavePreset(text("name")?),
        _ => return Err("expected `move`, `stop`, `goto` or `save`".into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_bounded() {
        assert_eq!(
            parse_command("move", "pan=-1&seconds=2"),
            Ok(PtzCommand::Move([-1.0, 0.0, 0.0], Duration::from_secs(2)))
        );
        assert_eq!(parse_command("move", "pan=0"), Ok(PtzCommand::Stop));
        assert_eq!(parse_command("goto", "preset=a%3Cb"), Ok(PtzCommand::GoToPreset("a<b".into())));
        for (verb, query) in [
            ("move", "pan=1.1"),
            ("move", "zoom=NaN"),
            ("move", "pan=1&seconds=11"),
            ("save", "name=%0A"),
            ("goto", ""),
            ("x", ""),
        ] {
            assert!(parse_command(verb, query).is_err(), "{verb}?{query}");
        }
    }
}
