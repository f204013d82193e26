//! Maps a path's keys to the options of `rpicam-vid`, as its `core/options.cpp` and `core/video_options.hpp` declare them.

use weft_config::KeySet;

/// Each key whose value an option takes as it is.
const PLAIN_OPTIONS: [(&str, &str); 22] = [
    ("rpiCameraCamID", "camera"),
    ("rpiCameraWidth", "width"),
    ("rpiCameraHeight", "height"),
    ("rpiCameraFPS", "framerate"),
    ("rpiCameraMode", "mode"),
    ("rpiCameraROI", "roi"),
    ("rpiCameraTuningFile", "tuning-file"),
    ("rpiCameraBrightness", "brightness"),
    ("rpiCameraContrast", "contrast"),
    ("rpiCameraSaturation", "saturation"),
    ("rpiCameraSharpness", "sharpness"),
    ("rpiCameraDenoise", "denoise"),
    ("rpiCameraExposure", "exposure"),
    ("rpiCameraMetering", "metering"),
    ("rpiCameraShutter", "shutter"),
    ("rpiCameraGain", "gain"),
    ("rpiCameraEV", "ev"),
    ("rpiCameraAWB", "awb"),
    ("rpiCameraAfMode", "autofocus-mode"),
    ("rpiCameraAfRange", "autofocus-range"),
    ("rpiCameraAfSpeed", "autofocus-speed"),
    ("rpiCameraAfWindow", "autofocus-window"),
];

/// The same, for H.264.
const H264_OPTIONS: [(&str, &str); 3] =
    [("rpiCameraBitrate", "bitrate"), ("rpiCameraIDRPeriod", "intra"), ("rpiCameraH264Level", "level")];

/// Each key that switches an option on. Like MediaMTX, Weft uses only the sensor's HDR.
const SWITCHES: [(&str, &str); 3] =
    [("rpiCameraHFlip", "--hflip"), ("rpiCameraVFlip", "--vflip"), ("rpiCameraHDR", "--hdr=sensor")];

/// Whether the program writes JPEG images. Otherwise it writes MPEG-TS.
pub(super) fn is_mjpeg(keys: &KeySet) -> bool {
    keys.text("rpiCameraCodec") == "mjpeg"
}

/// The program's arguments. No shell reads them.
pub(super) fn arguments(keys: &KeySet) -> Vec<String> {
    // Without libcamera's log, the error output has only the cause of a failure.
    let mut arguments =
        Vec::from(["--timeout=0", "--nopreview", "--verbose=0", "--flush", "--output=-"].map(String::from));
    arguments.extend(options(keys, &PLAIN_OPTIONS));
    arguments.extend(SWITCHES.iter().filter(|(key, _)| keys.bool(key)).map(|(_, option)| (*option).to_owned()));
    arguments.push(format!("--flicker-period={}us", keys.int("rpiCameraFlickerPeriod")));
    if let [red, blue] = keys.numbers("rpiCameraAWBGains")[..] {
        arguments.push(format!("--awbgains={red},{blue}"));
    }
    if keys.text("rpiCameraAfMode") == "manual" {
        arguments.extend(options(keys, &[("rpiCameraLensPosition", "lens-position")]));
    }

    if is_mjpeg(keys) {
        arguments.push("--codec=mjpeg".into());
        arguments.extend(options(keys, &[("rpiCameraMJPEGQuality", "quality")]));
        return arguments;
    }

    // Only libav writes a container, which has the sensor's timestamps. It takes the hardware encoder if there is one,
    // and on a Pi 5 libx264, which would add B-frames and delay without `--low-latency`.
    arguments.extend(["--codec=libav", "--libav-format=mpegts", "--low-latency"].map(String::from));
    if keys.text("rpiCameraCodec") == "softwareH264" {
        arguments.push("--libav-video-codec=libx264".into());
    }
    arguments.extend(options(keys, &H264_OPTIONS));
    if keys.text("rpiCameraH264Profile") != "auto" {
        arguments.extend(options(keys, &[("rpiCameraH264Profile", "profile")]));
    }
    arguments
}

/// Joins each option with its value, so that no value can be taken for an option. An empty value leaves the default.
fn options(keys: &KeySet, table: &[(&str, &str)]) -> impl Iterator<Item = String> {
    table.iter().filter_map(|(key, option)| {
        let value = keys.scalar(key);
        (!value.is_empty()).then(|| format!("--{option}={value}"))
    })
}
