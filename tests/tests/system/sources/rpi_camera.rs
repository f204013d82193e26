//! `source: rpiCamera`, with a script that stands in for `rpicam-vid`.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::json;
use tempfile::TempDir;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{decoded, tools, wait};

use super::wait_source_error;

const MEDIA: Media = Media::new(Video::H264, Audio::Aac);

/// A folder with the script, which notes its process id and its arguments. Cameras 1 to 4 are faulty.
struct StandIn(TempDir);

impl StandIn {
    fn new() -> Self {
        let folder = TempDir::new().unwrap();
        let ffmpeg = format!("exec {} -v error -nostdin -re", tools::ffmpeg().display());
        let script = format!(
            r#"#!/bin/sh
cd {folder}
printf '%s\n' "$@" > arguments
echo $$ >> processes
case "$*" in
*--camera=1*) echo 'ERROR: *** selected camera is not available ***' >&2; exit 255 ;;
*--camera=2*) echo 'ERROR: *** Unrecognised codec libav ***' >&2; exit 255 ;;
*--camera=3*) echo 'ERROR: Device timeout detected' >&2; trap '' INT; exec /bin/sleep 600 ;;
*--camera=4*) while echo 'not a transport stream'; do /bin/sleep 0.1; done ;;
*--codec=mjpeg*) {ffmpeg} -f lavfi -i testsrc2=size=160x120:rate=10 -pix_fmt yuvj420p -huffman default -f mjpeg - ;;
*--libav-format=mpegts*) {ffmpeg} -i {clip} -an -c copy -f mpegts - ;;
esac
"#,
            folder = folder.path().display(),
            clip = MEDIA.nut().display(),
        );
        let file = folder.path().join("rpicam-vid");
        std::fs::write(&file, script).unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        Self(folder)
    }

    fn folder(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    fn node(&self, more: &str, paths: &str) -> Server {
        Server::with_variable("PATH", self.folder(), more, paths)
    }

    fn lines(&self, file: &str) -> Vec<String> {
        std::fs::read_to_string(self.0.path().join(file)).unwrap_or_default().lines().map(String::from).collect()
    }

    /// Waits until the process of this start, counted from 0, has ended.
    fn wait_ended(&self, start: usize) {
        let status = Path::new("/proc").join(&self.lines("processes")[start]).join("stat");
        let is_running = || std::fs::read_to_string(&status).is_ok_and(|status| !status.contains(") Z "));
        wait::until("the stand-in to end", 10, || (!is_running()).then_some(()));
    }
}

#[test]
fn keys_become_options() {
    let _limit = Deadline::seconds(120);
    let camera = StandIn::new();
    let keys = "rpiCameraWidth: 640, rpiCameraFPS: 12.5, rpiCameraHFlip: yes, rpiCameraHDR: yes, rpiCameraEV: -1.5, \
                rpiCameraAWBGains: [1.5, 2], rpiCameraAfMode: manual, rpiCameraLensPosition: 2, \
                rpiCameraFlickerPeriod: 10000, rpiCameraTuningFile: '--help $(touch run); a', \
                rpiCameraCodec: softwareH264, rpiCameraProfile: main, rpiCameraTextOverlayEnable: yes";
    let mut node = camera.node("", &format!("  pi: {{source: rpiCamera, {keys}}}\n"));
    node.wait_ready("pi");
    decoded::wait(&node.rtsp("pi"), 25, 0);
    assert_eq!(node.path("pi").unwrap()["source"]["type"], "rpiCameraSource");
    node.wait_log(&["`rpiCameraTextOverlayEnable`", "no effect"]);
    let expected = "--timeout=0|--nopreview|--verbose=0|--flush|--output=-|--camera=0|--width=640|--height=1080|\
        --framerate=12.5|--tuning-file=--help $(touch run); a|--brightness=0|--contrast=1|--saturation=1|--sharpness=1|\
        --denoise=off|--exposure=normal|--metering=centre|--shutter=0|--gain=0|--ev=-1.5|--awb=auto|\
        --autofocus-mode=manual|--autofocus-range=normal|--autofocus-speed=normal|--hflip|--hdr=sensor|\
        --flicker-period=10000us|--awbgains=1.5,2|--lens-position=2|--codec=libav|--libav-format=mpegts|--low-latency|\
        --libav-video-codec=libx264|--bitrate=5000000|--intra=60|--level=4.1|--profile=main";
    assert_eq!(camera.lines("arguments").join("|"), expected);

    node.rewrite(&(node.ports().configuration("") + "  pi: {source: rpiCamera, rpiCameraCodec: mjpeg}\n"));
    wait::until("M-JPEG", 20, || (node.path("pi")?["tracks"] == json!(["M-JPEG"])).then_some(()));
    camera.wait_ended(0);
    assert!(camera.lines("arguments").join("|").ends_with("--awbgains=0,0|--codec=mjpeg|--quality=60"));
    decoded::wait(&node.rtsp("pi"), 3, 0);

    node.process.signal(Signal::Kill);
    node.process.wait(10);
    camera.wait_ended(1);
}

#[test]
fn runs_only_on_demand() {
    let camera = StandIn::new();
    let node = camera.node("", "  pi: {source: rpiCamera, sourceOnDemand: yes, sourceOnDemandCloseAfter: 1s}\n");
    assert_eq!(camera.lines("processes").len(), 0);
    decoded::wait(&node.rtsp("pi"), 10, 0);
    camera.wait_ended(0);
    assert_eq!(camera.lines("processes").len(), 1);
}

#[test]
fn failures_name_their_cause() {
    let camera = StandIn::new();
    let paths = [1, 2, 3, 4].map(|id| format!("  cam{id}: {{source: rpiCamera, rpiCameraCamID: {id}}}\n"));
    let secondary = "  small: {source: rpiCamera, rpiCameraSecondary: yes}\n";
    let node = camera.node("readTimeout: 2s", &(paths.concat() + secondary));
    wait_source_error(
        &node,
        "cam1",
        "rpicam-vid ended (exit status: 255): ERROR: *** selected camera is not available",
    );
    wait_source_error(&node, "cam2", "not its lite build");
    wait_source_error(&node, "cam3", "rpicam-vid sends no video: ERROR: Device timeout detected");
    wait_source_error(&node, "cam4", "rpicam-vid sends no video");
    (0..4).for_each(|start| camera.wait_ended(start));
    node.wait_log(&["`small` stays empty"]);
    assert!(!node.is_alive("small"));

    std::fs::remove_file(camera.0.path().join("rpicam-vid")).unwrap();
    wait_source_error(&node, "cam1", "install the package rpicam-apps");
}

#[test]
fn cluster_runs_it_on_the_named_node() {
    let _limit = Deadline::seconds(120);
    let cameras = [StandIn::new(), StandIn::new()];
    let setup = |name, camera: &StandIn| {
        let named = Setup::new(name).with_path("pi", "source: rpiCamera, sourceNodes: [b]");
        named.with_path("anywhere", "source: rpiCamera").with_variable("PATH", camera.folder())
    };
    let cluster = Cluster::with(&[setup("a", &cameras[0]), setup("b", &cameras[1])]);
    cluster.wait_owner("pi", Some("b"));
    cluster.wait_readable("pi");
    cluster.wait("the advice", |cluster| {
        let path = cluster.nodes[0].get("/v3/paths/get/anywhere").unwrap_or_default();
        path["sourceError"].as_str().is_some_and(|error| error.contains("`sourceNodes` must name"))
    });
    assert_eq!(cameras.map(|camera| camera.lines("processes").len()), [0, 1]);
}
