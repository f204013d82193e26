//! A node that has the very same frames continues a path with the next one, so that readers and footage miss none.

use std::net::SocketAddr;
use std::time::Duration;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::experiment::{Protocol, Reader};
use weft_tests::hls::Contents;
use weft_tests::numbered::{NumberedPublisher, StrictReader, numbers_in_file};
use weft_tests::server::Server;
use weft_tests::{ffmpeg, http, problems, wait};

use crate::cluster::edges::join_edge;
use crate::recording::{playback_address, wait_spans};

pub(super) const PATH: &str = "cam";

/// The node that never pulls the camera.
pub(super) const BYSTANDER: usize = 2;

/// Waits until a node has taken the path over, and returns what the API says of that.
pub(super) fn was_seamless(cluster: &Cluster, node: usize) -> bool {
    let route = format!("/v3/paths/get/{PATH}?local=true");
    cluster.wait_for("the takeover", |cluster| cluster.nodes[node].get(&route)?["seamlessTakeover"].as_bool())
}

/// Two nodes that may pull and record a camera, and a third with readers of every protocol.
struct Scene {
    readers: Vec<Reader>,
    cluster: Cluster,
    playback: SocketAddr,
    publisher: NumberedPublisher,
    _camera: Server,
}

impl Scene {
    fn start(keys: &str) -> Self {
        let camera = Server::start();
        let publisher = NumberedPublisher::start(camera.rtsp_address(), PATH, 1).unwrap();
        let (playback, playback_keys) = playback_address();
        // Like most cameras, it sends a new client nothing before the next keyframe.
        let source = format!("source: '{}?start=live', sourceNodes: [a, b]", camera.rtsp(PATH));
        let keys = format!("{source}, record: yes, recordCopies: 2{keys}");
        let [a, b, c] = ["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols().with_path(PATH, &keys));
        let cluster = Cluster::with_real_timers(&[a, b, c.with(&playback_keys)]);
        cluster.wait_readable(PATH);
        let contents = Contents::default();
        let read = |protocol| Reader::start(&cluster.nodes[BYSTANDER], protocol, PATH, &contents, false);
        let scene = Self { readers: Protocol::ALL.map(read).into(), cluster, playback, publisher, _camera: camera };
        scene.assert_no_frame_is_missed();
        scene
    }

    /// Returns the owner, and the other node that may pull.
    fn pullers(&self) -> (usize, usize) {
        let owner = self.cluster.wait_owned(PATH);
        (owner, 1 - owner)
    }

    /// Lets each reader get two more seconds, and checks all that it has got so far.
    fn assert_no_frame_is_missed(&self) {
        let counts: Vec<usize> = self.readers.iter().map(|reader| reader.verdict().units).collect();
        for (reader, count) in self.readers.iter().zip(counts) {
            self.cluster.wait("more frames", |_| reader.ended().is_some() || reader.verdict().units >= count + 50);
            let verdict = reader.verdict();
            assert_eq!((reader.ended(), verdict.lost, verdict.broken), (None, 0, vec![]), "{}", reader.protocol);
        }
    }

    fn assert_takeover_was_seamless(&self, node: usize) {
        assert!(was_seamless(&self.cluster, node), "{}", self.cluster.nodes[node].log());
        let why = format!("/cluster/why/{PATH}");
        self.cluster.wait("the explanation", |cluster| {
            cluster.nodes[BYSTANDER].get(&why).is_some_and(|view| view.to_string().contains("takeover was seamless"))
        });
        self.assert_no_frame_is_missed();
    }

    /// Exports from before the takeover until now.
    fn assert_export_has_each_frame_once(&self, before: u32) {
        self.assert_export_has(before, self.publisher.next());
    }

    /// Checks that the footage has each frame once, from before the frame `before` up to `now`.
    fn assert_export_has(&self, before: u32, now: u32) {
        let frames = wait::until("footage up to now", 40, || {
            let start = wait_spans(self.playback, PATH, 1, 0.0)[0]["start"].as_str()?.to_owned();
            let export =
                http::fetch(self.playback, "GET", &format!("/get?path=cam&start={start}&duration=600"), "", 20);
            let frames: Vec<u32> = numbers_in_file(&export.ok()?.body).iter().map(|(_, number)| *number).collect();
            let end = frames.iter().position(|frame| *frame >= now)?;
            Some(frames[..=end].to_vec())
        });
        assert!(frames[0] < before && frames.is_sorted_by(|one, next| one + 1 == *next), "{frames:?}");
    }
}

#[test]
fn moves_lose_no_frame() {
    let _limit = Deadline::seconds(180);
    let mut scene = Scene::start("");
    let before = scene.publisher.next();
    let (first, second) = scene.pullers();
    for node in [second, first] {
        scene.cluster.move_to(node, PATH);
        scene.assert_takeover_was_seamless(node);
    }
    scene.assert_export_has_each_frame_once(before);

    // The copy has each frame too.
    scene.cluster.move_to(second, PATH);
    scene.assert_takeover_was_seamless(second);
    let now = scene.publisher.next();
    scene.assert_no_frame_is_missed();
    scene.cluster.nodes[second].kill();
    scene.assert_export_has(before, now);
}

#[test]
fn two_moves_at_once_repeat_no_frame() {
    let _limit = Deadline::seconds(180);
    let camera = Server::start();
    let _publisher = NumberedPublisher::start(camera.rtsp_address(), PATH, 1).unwrap();
    let keys = format!("source: '{}?start=live'", camera.rtsp(PATH));
    let cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_path(PATH, &keys)));
    cluster.wait_readable(PATH);
    let mut readers = [0, 1, 2].map(|node| StrictReader::start(cluster.nodes[node].rtsp_address(), PATH));
    // Both claims are then under way before either node learns of the other.
    cluster.nodes.iter().for_each(|node| node.delay(30));
    for _ in 0..6 {
        let owner = cluster.wait_owned(PATH);
        for target in [1, 2].map(|step| &cluster.nodes[(owner + step) % 3]) {
            let (api, body) = (target.api_address(), serde_json::json!({"path": PATH, "node": target.name}));
            // The slower request fails only at its deadline, so nothing waits for the responses.
            let limit = Duration::from_secs(30);
            std::thread::spawn(move || http::send("POST", api, "/cluster/paths/move", &body.to_string(), limit));
        }
        cluster.wait("a move", |cluster| cluster.owner_of(PATH).is_some_and(|node| node != owner));
        for reader in &mut readers {
            reader.read_from(1, 75).unwrap();
        }
    }
}

#[test]
fn kill_loses_no_frame_with_a_source_standby() {
    let _limit = Deadline::seconds(180);
    let mut scene = Scene::start(", sourceStandby: yes");
    let (owner, standby) = scene.pullers();
    scene.cluster.wait_standby(PATH, standby);
    scene.assert_no_frame_is_missed();
    let before = scene.publisher.next();
    scene.cluster.nodes[owner].kill();
    scene.assert_takeover_was_seamless(standby);
    scene.assert_export_has_each_frame_once(before);
}

#[test]
fn frozen_owner_loses_no_frame_and_returns_as_the_standby() {
    let _limit = Deadline::seconds(180);
    let scene = Scene::start(", sourceStandby: yes");
    let (owner, standby) = scene.pullers();
    scene.cluster.wait_standby(PATH, standby);
    scene.assert_no_frame_is_missed();
    let before = scene.publisher.next();
    scene.cluster.nodes[owner].freeze();
    scene.assert_takeover_was_seamless(standby);
    scene.cluster.nodes[owner].thaw();
    scene.cluster.wait_standby(PATH, owner);
    scene.assert_no_frame_is_missed();
    scene.assert_export_has_each_frame_once(before);
}

#[test]
fn stalling_camera_stays_with_its_owner() {
    let _limit = Deadline::seconds(180);
    let scene = Scene::start(", sourceStandby: yes");
    let (owner, standby) = scene.pullers();
    let before = scene.cluster.owner(owner, PATH);
    for _ in 0..3 {
        scene.cluster.wait_standby(PATH, standby);
        scene.publisher.stop_sending();
        std::thread::sleep(Duration::from_secs(2));
        scene.publisher.wake_up();
        // A stall raises the interval that counts as usual, for about this many frames.
        let resumed = scene.publisher.next();
        scene.cluster.wait("more frames", |_| scene.publisher.next() > resumed + 100);
    }
    assert_eq!(scene.cluster.owner(owner, PATH), before);
}

#[test]
fn moves_to_and_from_an_edge_are_seamless() {
    let _limit = Deadline::seconds(120);
    let camera = Server::start();
    let _publisher = NumberedPublisher::start(camera.rtsp_address(), PATH, 1).unwrap();
    let keys = format!("source: '{}?start=live', sourceNodes: [a, shop]", camera.rtsp(PATH));
    let mut cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_path(PATH, &keys)));
    cluster.wait_readable(PATH);
    let edge = join_edge(&mut cluster, "shop");
    // The old owner gets some frames further while the claim is on its way.
    cluster.nodes[0].delay(100);
    let mut reader = StrictReader::start(cluster.nodes[1].rtsp_address(), PATH);
    for node in [edge, 0] {
        reader.read_from(1, 30).unwrap();
        let request = serde_json::json!({"path": PATH, "node": cluster.nodes[node].name});
        assert_eq!(cluster.nodes[0].send("POST", "/cluster/paths/move", &request).status, 200);
        assert!(was_seamless(&cluster, node), "{}", cluster.nodes[node].log());
    }
    reader.read_from(1, 60).unwrap();
}

#[test]
fn takeover_at_a_keyframe_says_why() {
    let _limit = Deadline::seconds(60);
    let cluster = Cluster::with(&["a", "b"].map(Setup::new));
    let first = cluster.publish_numbered(0, PATH, 1);
    let _second = cluster.publish_numbered(1, &format!("{PATH}?standby=1"), 2);
    cluster.wait_standby(PATH, 1);
    StrictReader::start(cluster.nodes[1].rtsp_address(), PATH).read_from(1, 10).unwrap();
    drop(first);
    assert!(!was_seamless(&cluster, 1));
    let why = cluster.nodes[0].get(&format!("/cluster/why/{PATH}")).unwrap().to_string();
    assert!(why.contains("at a keyframe, because the standby's frames differ"), "{why}");
}

#[test]
fn standby_with_rare_keyframes_is_a_problem() {
    let _limit = Deadline::seconds(90);
    let server = Server::with("groupMaxAge: 2s");
    let _first = ffmpeg::publish_tiny(&server.rtsp(PATH), 10);
    server.wait_ready(PATH);
    let second = ffmpeg::publish_tiny(&server.rtsp(&format!("{PATH}?standby=1")), 250);
    problems::wait_start(server.api_address(), "standbyNotReady", &[PATH, "keyframes are further apart"]);
    drop(second);
    problems::wait_end(server.api_address(), "standbyNotReady");
}
