//! The PTZ service: continuous moves and presets.

use core::time::Duration;

use quick_xml::escape::escape;

use super::media::MediaProfile;
use super::{SoapRequest, XmlElement, shown};

pub(super) const NAMESPACE: &str = "http://www.onvif.org/ver20/ptz/wsdl";

/// The most presets that are passed on. Domes have up to 300.
const PRESETS_MAX: usize = 512;

/// Speeds from -1 to 1: to the right, up and in. An axis that is `None` is not sent, because a camera may lack it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct PtzVelocity {
    /// Pan and tilt.
    pub pan_tilt: Option<(f32, f32)>,
    /// Zoom.
    pub zoom: Option<f32>,
}

impl PtzVelocity {
    /// These speeds, after `earlier` ones whose axes must come to a halt.
    pub fn following(earlier: Self, [pan, tilt, zoom]: [f32; 3]) -> Self {
        Self {
            pan_tilt: (pan != 0.0 || tilt != 0.0 || earlier.pan_tilt.is_some()).then_some((pan, tilt)),
            zoom: (zoom != 0.0 || earlier.zoom.is_some()).then_some(zoom),
        }
    }
}

/// Starts or changes a move. A camera should end it after `timeout`.
pub fn continuous_move(profile: &MediaProfile, velocity: PtzVelocity, timeout: Option<Duration>) -> SoapRequest {
    let pan_tilt = velocity.pan_tilt.map(|(pan, tilt)| format!(r#"<tt:PanTilt x="{pan:.3}" y="{tilt:.3}"/>"#));
    let zoom = velocity.zoom.map(|zoom| format!(r#"<tt:Zoom x="{zoom:.3}"/>"#));
    let timeout = timeout.map(|timeout| format!("<m:Timeout>PT{}S</m:Timeout>", timeout.as_secs()));
    let [pan_tilt, zoom, timeout] = [pan_tilt, zoom, timeout].map(Option::unwrap_or_default);
    request("ContinuousMove", profile, &format!("<m:Velocity>{pan_tilt}{zoom}</m:Velocity>{timeout}"))
}

/// Ends any move.
pub fn stop(profile: &MediaProfile) -> SoapRequest {
    request("Stop", profile, "<m:PanTilt>true</m:PanTilt><m:Zoom>true</m:Zoom>")
}

/// Asks for the presets.
pub fn get_presets(profile: &MediaProfile) -> SoapRequest {
    request("GetPresets", profile, "")
}

/// Reads the token and the name of each preset.
pub fn read_presets(response: &XmlElement) -> Vec<(String, String)> {
    let read = |preset: &XmlElement| {
        let token = shown(preset.attribute("token")?);
        Some((token.clone(), preset.find_text("Name").map_or(token, shown)))
    };
    response.all("Preset").filter_map(read).take(PRESETS_MAX).collect()
}

/// Moves to a preset.
pub fn go_to_preset(profile: &MediaProfile, token: &str) -> SoapRequest {
    request("GotoPreset", profile, &format!("<m:PresetToken>{}</m:PresetToken>", escape(token)))
}

/// Saves the present position as a new preset.
pub fn set_preset(profile: &MediaProfile, name: &str) -> SoapRequest {
    request("SetPreset", profile, &format!("<m:PresetName>{}</m:PresetName>", escape(name)))
}

fn request(operation: &'static str, profile: &MediaProfile, content: &str) -> SoapRequest {
    SoapRequest::new(NAMESPACE, operation, &format!("{}{content}", profile.element()))
}
