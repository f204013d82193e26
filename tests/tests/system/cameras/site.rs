//! A camera on a network that only an edge reaches, from the console at the centre. The steps are in `tests/browser/site.mjs`.

use std::net::Ipv4Addr;
use std::process::Command;

use weft_tests::browser::script;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::network::Network;
use weft_tests::onvif::OnvifCamera;
use weft_tests::process::Process;
use weft_tests::{http, namespace, tools, wait};

use super::events::MOTION;
use crate::cluster::edges::join_scoped;
use crate::recording::{decode, download, playback_address};

const USERS: &str = "authInternalUsers:
  - {user: any, permissions: [{action: playback}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}
  - {user: boss, pass: secret, permissions: [{action: api}, {action: read}, {action: playback}, {action: ptz}, {action: talk}]}";

fn ip(arguments: &str) {
    tools::run(Command::new("ip").args(arguments.split(' ')));
}

#[test]
fn camera_behind_an_edge_is_added_in_browser() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(300);
        let network = Network::of(3);
        let [centre, site, device] = [0, 1, 2].map(|number| network.machine(number));
        site.inside(|| ip("addr add 192.168.77.1/24 dev mesh"));
        let camera = device.inside(|| {
            ["addr flush dev mesh", "addr add 192.168.77.2/24 dev mesh"].into_iter().for_each(ip);
            let addresses = [8000, 554].map(|port| (Ipv4Addr::new(192, 168, 77, 2), port).into());
            OnvifCamera::at(addresses, &["discoverable", "wrong-clock"])
        });
        let (playback, playback_key) = playback_address();
        let mut cluster = Cluster::with(&[Setup::new("centre")
            .on(centre.clone())
            .with_all_protocols()
            .with(USERS)
            .with(&playback_key)]);
        centre.inside(|| join_scoped(&mut cluster, &Setup::new("shop").on(site.clone())));
        let api = format!("http://{}", cluster.nodes[0].api_address());

        assert!(camera.reports("probe").is_empty());
        let discover = |node| {
            centre.inside(|| {
                tools::run(cluster.nodes[0].command().args(["cameras", "discover", "--api", &api, "--node", node]))
            })
        };
        assert!(discover("centre").starts_with("No camera has answered"));
        assert!(discover("shop").contains("onvif://192.168.77.2:8000  <b>Front door  Model-1"));

        let folder = tempfile::tempdir().unwrap();
        let [tone, clip] = ["tone.wav", "clip.mp4"].map(|name| folder.path().join(name));
        tools::run(
            Command::new(tools::ffmpeg())
                .args("-v error -f lavfi -i sine=440:r=48000:d=10 -af volume=2".split(' '))
                .arg(&tone),
        );
        let mut command = script("site.mjs");
        command.arg(format!("{api}/console/")).arg(tools::target().join("screenshots")).env("WEFT_MICROPHONE", tone);
        let mut browser = centre.inside(|| Process::start("the browser", command));
        let mut reach = |step: &str| browser.wait_output(step, 120, |log| log.contains(&format!("done: {step}")));
        reach("talk");
        camera.wait_tone(440.0, 0.25);
        camera.wait("speaker closed", 1);
        assert_eq!(camera.wait("moves", 1)["speeds"], serde_json::json!([-0.5, 0.0]));
        assert_eq!((camera.reports("stops").len(), camera.wait("goes", 1)["preset"].clone()), (1, "<i>Gate".into()));
        assert!(camera.reports("probe").iter().all(|probe| probe["has_login"] == false));

        let moved_at = std::time::SystemTime::now();
        device.inside(|| ["true", "false"].map(|state| camera.notify(MOTION, "IsMotion", state)));
        reach("all");
        centre.inside(|| {
            let span = wait::until("the whole clip", 60, || {
                Some(http::get(playback, "/list?path=shop/door").ok()?.json()[0].clone())
                    .filter(|span| span["duration"].as_f64() > Some(14.0))
            });
            let start = weft_base::clock::parse_seconds(span["start"].as_str().unwrap()).unwrap();
            let pre_roll = weft_base::clock::unix_micros(moved_at).unsigned_abs() / 1_000_000 - start;
            assert!((3..=7).contains(&pre_roll), "{pre_roll} s before the motion");
            download(span["url"].as_str().unwrap(), &clip);
        });
        assert!(decode(&clip) > 120);
    });
}
