//! The keys of the Raspberry Pi camera. Those that `rpicam-vid` has no option for are not served.

use crate::keys::Kind::{Bool, Choice, Float, Int, Numbers, Text};
use crate::keys::section::{Declaration, ProtocolSection, SourceKind, no_rules};
use crate::keys::{Key, key};

/// The `source` that these keys apply to, and the prefix of their names.
pub(crate) const SOURCE: &str = "rpiCamera";

/// A camera on the node's own machine.
pub const SECTION: ProtocolSection = ProtocolSection {
    title: "Raspberry Pi camera",
    keys: &[],
    path_keys: KEYS,
    declare: |_| Declaration::default(),
    check: no_rules,
    source: Some(SourceKind { name: "rpiCameraSource", schemes: &[SOURCE], has_cuts: false, check: no_rules }),
    forward_schemes: &[],
    destination_mistake: |_| None,
    viewer_urls: &[],
};

const KEYS: &[Key] = &[
    key("rpiCameraCamID", Int(0, 255), "0", "Camera ID.").shared().served(),
    key("rpiCameraSecondary", Bool, "no", "A second, smaller stream of the same camera.").shared(),
    key("rpiCameraWidth", Int(1, 16384), "1920", "Width of frames.").shared().served(),
    key("rpiCameraHeight", Int(1, 16384), "1080", "Height of frames.").shared().served(),
    key("rpiCameraHFlip", Bool, "no", "Flip horizontally.").shared().served(),
    key("rpiCameraVFlip", Bool, "no", "Flip vertically.").shared().served(),
    key("rpiCameraBrightness", Float, "0", "Brightness, -1 to 1.").shared().served(),
    key("rpiCameraContrast", Float, "1", "Contrast, 0 to 16.").shared().served(),
    key("rpiCameraSaturation", Float, "1", "Saturation, 0 to 16.").shared().served(),
    key("rpiCameraSharpness", Float, "1", "Sharpness, 0 to 16.").shared().served(),
    key("rpiCameraExposure", Choice(&["normal", "short", "long", "custom"]), "normal", "Exposure mode.")
        .shared()
        .served(),
    key(
        "rpiCameraAWB",
        Choice(&["auto", "incandescent", "tungsten", "fluorescent", "indoor", "daylight", "cloudy", "custom"]),
        "auto",
        "White balance.",
    )
    .shared()
    .served(),
    key("rpiCameraAWBGains", Numbers(2), "[0, 0]", "Fixed gains of red and blue, instead of `rpiCameraAWB`.")
        .shared()
        .served(),
    key("rpiCameraDenoise", Choice(&["off", "cdn_off", "cdn_fast", "cdn_hq"]), "off", "Noise removal.")
        .shared()
        .served(),
    key("rpiCameraShutter", Int(0, i64::MAX), "0", "Shutter speed in microseconds; 0 is automatic.").shared().served(),
    key("rpiCameraMetering", Choice(&["centre", "spot", "matrix", "custom"]), "centre", "Metering mode.")
        .shared()
        .served(),
    key("rpiCameraGain", Float, "0", "Gain; 0 is automatic.").shared().served(),
    key("rpiCameraEV", Float, "0", "Exposure compensation, -10 to 10.").shared().served(),
    key("rpiCameraROI", Text, "", "Region of interest: x,y,width,height.").shared().served(),
    key("rpiCameraHDR", Bool, "no", "High dynamic range, on Camera Module 3.").shared().served(),
    key("rpiCameraTuningFile", Text, "", "Tuning file.").shared().served(),
    key("rpiCameraMode", Text, "", "Sensor mode: width:height:depth:packing.").shared().served(),
    key("rpiCameraFPS", Float, "30", "Frames per second.").shared().served(),
    key("rpiCameraAfMode", Choice(&["auto", "manual", "continuous"]), "continuous", "Autofocus mode.")
        .shared()
        .served(),
    key("rpiCameraAfRange", Choice(&["normal", "macro", "full"]), "normal", "Autofocus range.").shared().served(),
    key("rpiCameraAfSpeed", Choice(&["normal", "fast"]), "normal", "Autofocus speed.").shared().served(),
    key("rpiCameraLensPosition", Float, "0", "Lens position, for manual focus.").shared().served(),
    key("rpiCameraAfWindow", Text, "", "Autofocus window: x,y,width,height.").shared().served(),
    key("rpiCameraFlickerPeriod", Int(0, i64::MAX), "0", "Flicker period in microseconds.").shared().served(),
    key("rpiCameraTextOverlayEnable", Bool, "no", "Enable the text overlay.").shared(),
    key("rpiCameraTextOverlay", Text, "%Y-%m-%d %H:%M:%S - MediaMTX", "Text of the overlay.").shared(),
    key("rpiCameraCodec", Choice(&["auto", "hardwareH264", "softwareH264", "mjpeg"]), "auto", "Encoder.")
        .shared()
        .served(),
    key("rpiCameraIDRPeriod", Int(1, i64::MAX), "60", "Frames between keyframes.").shared().served(),
    key("rpiCameraBitrate", Int(1, i64::MAX), "5000000", "Bits per second.").shared().served(),
    key("rpiCameraH264Profile", Choice(&["auto", "baseline", "main", "high"]), "auto", "H.264 profile.")
        .shared()
        .served(),
    key("rpiCameraH264Level", Text, "4.1", "H.264 level.").shared().served(),
    key("rpiCameraMJPEGQuality", Int(1, 100), "60", "Quality of M-JPEG.").shared().served(),
];
