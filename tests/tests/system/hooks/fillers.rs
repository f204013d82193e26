//! An always-available path plays its filler while it has no publisher, and its readers stay connected.

use std::process::Command;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::media::{Audio, Media, Video};
use weft_tests::numbered::NumberedPublisher;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::{decoded, tools};

use super::scripts::Notes;

const VIDEO_FILLER: &str = "alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}]";

/// Returns the next keyframe that matches `is_wanted`.
fn keyframe(player: &mut Player, is_wanted: impl Fn(&[u8]) -> bool) -> Vec<u8> {
    let mut pictures = std::iter::repeat_with(|| player.video(30)).take(1000);
    pictures.find(|it| it.random_access && is_wanted(&it.bytes)).expect("the wanted keyframe").bytes.to_vec()
}

#[test]
fn built_in_tracks_and_files_can_be_decoded() {
    let folder = tempfile::tempdir().unwrap();
    let file = |flags: &str| {
        let (mut ffmpeg, file) = (Command::new(tools::ffmpeg()), folder.path().join(format!("{flags}.mp4")));
        ffmpeg.arg("-i").arg(Media::new(Video::H264Reordered, Audio::Aac).matroska());
        tools::run(ffmpeg.args(["-t", "1", "-c", "copy", "-movflags", flags]).arg(&file));
        format!("alwaysAvailableFile: {}", file.display())
    };
    let tracks = |video: &str, audio: &str| format!("alwaysAvailableTracks: [{{codec: {video}}}, {{codec: {audio}}}]");
    let fillers = [
        tracks("H264", "MPEG4Audio, sampleRate: 44100, channelCount: 2"),
        tracks("H264", "MPEG4Audio, sampleRate: 48000, channelCount: 1"),
        tracks("H265", "G711, sampleRate: 8000, channelCount: 1, muLaw: yes"),
        tracks("VP9", "LPCM, sampleRate: 48000, channelCount: 2"),
        tracks("AV1", "Opus"),
        file("faststart"),
        file("empty_moov"),
    ];
    let paths: String =
        (0..).zip(&fillers).map(|(n, keys)| format!("  a/{n}: {{alwaysAvailable: yes, {keys}}}\n")).collect();
    let server = Server::with_paths("", &paths);
    let names = (0..fillers.len()).map(|n| format!("a/{n}")).inspect(|name| server.wait_ready(name));
    std::thread::scope(|scope| {
        for url in names.map(|name| server.rtsp(&name)).chain([server.hls("a/0"), server.rtmp("a/0")]) {
            scope.spawn(move || decoded::wait(&url, 40, 20));
        }
    });
}

#[test]
fn readers_survive_source_changes() {
    let (notes, origin) = (Notes::new(), Server::with("pathDefaults: {readerHold: 0s}"));
    let hooks = ["Available", "Online", "Offline"]
        .map(|name| format!("runOn{name}: {}", notes.command(&format!("{name} ."), "")));
    let (hooks, url) = (hooks.join(", "), origin.rtsp("door"));
    let paths = format!(
        "  cam: {{{VIDEO_FILLER}, overridePublisher: no, readerHold: 0s, {hooks}}}\n  door: {{{VIDEO_FILLER}, source: '{url}'}}\n"
    );
    let server = Server::with_paths("", &paths);
    let play = |path: &str| {
        server.wait_ready(path);
        assert_eq!(server.path(path).unwrap()["online"], false);
        Player::start(server.rtsp_address(), &server.rtsp(path))
    };

    let mut player = play("cam");
    let filler = keyframe(&mut player, |_| true);
    let publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    keyframe(&mut player, |picture| picture != filler);
    assert_eq!(server.path("cam").unwrap()["online"], true);
    drop(publisher);
    keyframe(&mut player, |picture| picture == filler);
    notes.wait("Offline", 0);
    assert_eq!([notes.all("Available").len(), notes.all("Online").len()], [1, 1]);

    let mut player = play("door");
    keyframe(&mut player, |picture| picture == filler);
    let camera = NumberedPublisher::start(origin.rtsp_address(), "door", 2).unwrap();
    keyframe(&mut player, |picture| picture != filler);
    drop(camera);
    keyframe(&mut player, |picture| picture == filler);
}

#[test]
fn filler_yields_and_survives_node_failure() {
    let keys = |overrides: &str| format!("{VIDEO_FILLER}, readerHold: 60s, overridePublisher: {overrides}");
    let setup = |name| Setup::new(name).with_path("kept", &keys("no")).with_path("open", &keys("yes"));
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(setup));
    for path in ["kept", "open"] {
        let reads = cluster.wait_owned(path);
        let (publishes, address) = ((reads + 1) % 3, cluster.nodes[reads].rtsp_address());
        let shows = |cluster: &Cluster, online: bool| {
            let described = cluster.nodes[reads].get(&format!("/v3/paths/get/{path}"));
            described.is_some_and(|path| path["available"] == true && path["online"] == online)
        };
        cluster.wait("the filler", |cluster| shows(cluster, false));
        let mut player = Player::start(address, &format!("rtsp://{address}/{path}"));
        let filler = keyframe(&mut player, |_| true);

        let publisher = cluster.publish_numbered(publishes, path, 1);
        keyframe(&mut player, |picture| picture != filler);
        drop(publisher);
        keyframe(&mut player, |picture| picture == filler);
        cluster.wait("the path to be offline", |cluster| shows(cluster, false));

        if path == "open" {
            let _publisher = cluster.publish_numbered(publishes, path, 1);
            keyframe(&mut player, |picture| picture != filler);
            cluster.nodes[publishes].kill();
            keyframe(&mut player, |picture| picture == filler);
        }
    }
}
