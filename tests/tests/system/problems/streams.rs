//! Sources, cameras' events, forwards and transcoding.

use std::fmt::Write as _;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::mock::MockServer;
use weft_tests::numbered::NumberedPublisher;
use weft_tests::onvif::OnvifCamera;
use weft_tests::problems::{wait_codes, wait_end, wait_list, wait_start};
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{problems, tools, wait};

use crate::cluster::edges::administer;
use crate::recording::support::change;

#[test]
fn wrong_password_is_listed_without_the_password() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::with_login("admin", "right");
    let url = |path: &str, password: &str| format!("rtsp://admin:{password}@{}/{path}", cameras.address());
    let paths = format!(
        "  door: {{source: '{}', record: yes}}\n  yard: {{source: '{}'}}\n",
        url("door", "s3cret"),
        url("yard", "s3cret")
    );
    let server = Server::with_paths("", &paths);
    let api = server.api_address();
    let recorded = wait_start(api, "notRecorded", &[r#""names":["door"]"#, "401", r#""severity":"error""#]);
    let live = wait_start(api, "sourceFailing", &[r#""names":["yard"]"#, "401"]);
    assert!(!format!("{recorded}{live}").contains("s3cret"));

    change(api, "PATCH", "paths/patch/door", &json!({"source": url("door", "right")}));
    wait_end(api, "notRecorded");
    change(api, "DELETE", "paths/delete/yard", &Value::Null);
    wait_end(api, "sourceFailing");
    server.wait_ready("door");
    wait_codes(api, &[]);
}

#[test]
fn camera_that_never_answers_is_listed() {
    let _limit = Deadline::seconds(120);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let paths = format!("  door: {{source: 'rtsp://{}/'}}\n", silent.local_addr().unwrap());
    let server = Server::with_paths("readTimeout: 2s", &paths);
    wait_start(server.api_address(), "sourceFailing", &["timed out"]);
    assert!(!server.process.log().contains("Source not started"), "one cause gave two problems");
}

#[test]
fn source_that_neither_delivers_nor_fails_is_listed() {
    let _limit = Deadline::seconds(120);
    let origin = MockServer::start(|mut stream, _| {
        let playlist = "#EXTM3U\n#EXT-X-VERSION:3\n#EXT-X-TARGETDURATION:60\n#EXT-X-MEDIA-SEQUENCE:0\n";
        let request = BufReader::new(&stream).lines().map_while(Result::ok);
        request.take_while(|line| !line.is_empty()).for_each(drop);
        write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{playlist}", playlist.len())
    });
    let server =
        Server::with_paths("readTimeout: 2s", &format!("  tv: {{source: 'http://{}/a.m3u8'}}\n", origin.address()));
    let api = server.api_address();
    wait_start(api, "sourceNotStarted", &["tv", "neither delivered media nor failed"]);
    change(api, "DELETE", "paths/delete/tv", &Value::Null);
    wait_end(api, "sourceNotStarted");
}

#[test]
fn camera_that_keeps_breaking_is_listed_while_it_runs() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let server = Server::with_paths("", &format!("  door: {{source: '{}', record: yes}}\n", cameras.url("door")));
    server.wait_ready("door");
    let is_failing = || server.path("door").is_some_and(|path| path["sourceError"].is_string());
    for _ in 0..2 {
        cameras.turn_off();
        wait::until("the source to fail", 30, || is_failing().then_some(()));
        cameras.turn_on();
        wait::until("the source to recover", 30, || (!is_failing()).then_some(()));
    }
    wait_start(server.api_address(), "notRecorded", &["door", "it keeps breaking"]);
}

#[test]
fn drained_node_leaves_its_source_without_a_node() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let keys = format!("source: '{}', sourceNodes: [c]", cameras.url("door"));
    let cluster = Cluster::form(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    administer(&cluster, "drain c");
    wait_start(api, "nodeDraining", &[]);
    let file = cluster.nodes[0].data().with_file_name("import.yml");
    std::fs::write(&file, format!("paths:\n  all_others:\n  door: {{{keys}}}\n")).unwrap();
    let mut import = cluster.nodes[0].command();
    tools::run(import.args(["config", "import", "import.yml", "--api", &format!("http://{api}")]));
    wait_start(api, "sourceUnassigned", &["door", "draining"]);
    administer(&cluster, "undrain c");
    wait_end(api, "sourceUnassigned");
    cluster.wait_readable("door");

    administer(&cluster, "drain c --deadline 1s");
    wait_start(api, "sourceFailing", &["door", "weft cluster undrain"]);
    administer(&cluster, "undrain c");
    wait_end(api, "sourceFailing");
}

#[test]
fn dead_camera_events_are_listed() {
    let _limit = Deadline::seconds(120);
    let without_service = OnvifCamera::start(&["no-events"]);
    let refusing = OnvifCamera::start(&["no-subscriptions"]);
    let paths = format!(
        "  door: {{source: '{0}', recordPreRoll: 2s}}\n  plain: {{source: '{0}'}}\n  yard: {{source: '{1}'}}\n",
        without_service.source(),
        refusing.source()
    );
    let server = Server::with_paths("", &paths);
    let api = server.api_address();
    server.wait_ready("plain");
    wait_start(api, "cameraEventsFailing", &[r#""names":["door"]"#, "no event service, so motion starts no clips"]);
    wait_start(api, "cameraEventsFailing", &[r#""names":["yard"]"#, "subscribing fails"]);
    wait_codes(api, &["cameraEventsFailing"; 2]);

    refusing.drop_habit("no-subscriptions");
    change(api, "PATCH", "paths/patch/door", &json!({"onvifEvents": []}));
    wait_end(api, "cameraEventsFailing");
}

#[test]
fn refused_forward_is_listed_without_its_key() {
    let _limit = Deadline::seconds(90);
    let server = Server::with_paths(
        "",
        "  cam: {forward: [{dest: 'rtmp://127.0.0.1:9/live#s3cret'}, {dest: 'rtsp://127.0.0.1:9/s3cret'}]}\n",
    );
    let api = server.api_address();
    let publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
    let problem =
        wait_start(api, "forwardFailing", &["cam", "rtmp://127.0.0.1:9", "destination 2, rtsp://127.0.0.1:9"]);
    assert!(!problem.to_string().contains("s3cret"), "{problem}");
    drop(publisher);
    wait_end(api, "forwardFailing");
}

#[test]
fn missing_ffmpeg_is_listed() {
    let _limit = Deadline::seconds(90);
    let path = "  cam: {transcode: [120p]}\n";
    let server = Server::with_paths("ffmpegPath: no-such-ffmpeg", path);
    let api = server.api_address();
    wait_start(api, "transcodeFailing", &["`no-such-ffmpeg` was not found"]);
    server.rewrite(&(server.ports().configuration("ffmpegPath: no-such-ffmpeg\ntranscodeEncoder: none") + path));
    wait_end(api, "transcodeFailing");
}

#[test]
fn ten_thousand_paths_give_a_short_list() {
    let _limit = Deadline::seconds(400);
    let mut cluster = Cluster::with(&Setup::named(&["a", "b", "c"]));
    let api = cluster.nodes[0].api_address();
    let mut paths = "paths:\n  all_others:\n".to_owned();
    for number in 0..10_000 {
        // Each fails with its own message.
        let host = format!("127.1.{}.{}", number / 250, number % 250 + 1);
        writeln!(paths, "  cam{number}: {{source: 'rtsp://{host}:9/', sourceNodes: [c]}}").unwrap();
    }
    std::fs::write(cluster.nodes[0].data().with_file_name("import.yml"), paths).unwrap();
    let mut import = cluster.nodes[0].command();
    tools::run(import.args(["config", "import", "import.yml", "--api", &format!("http://{api}")]));

    wait::until("all sources to be assigned", 240, || {
        let nodes = cluster.nodes[0].get("/cluster/nodes")?;
        nodes.as_array()?.iter().any(|node| node["paths"] == 10_000).then_some(())
    });
    let entries = wait_list(api, "all sources to fail", |items| {
        let failing = || items.iter().filter(|item| item["code"] == "sourceFailing").map(|item| &item["subject"]);
        let count =
            |subject: &Value| subject["names"].as_array().unwrap().len() as u64 + subject["omitted"].as_u64().unwrap();
        (failing().map(count).sum::<u64>() == 10_000).then(|| failing().count())
    });
    assert_eq!(entries, 10);

    cluster.nodes[2].terminate();
    wait_start(api, "nodeDown", &["permitted to pull its 10000 sources"]);
    wait_codes(api, &["nodeDown"]);
}

#[test]
fn pushing_camera_that_stops_has_a_time() {
    let _limit = Deadline::seconds(120);
    let paths =
        "  door: {record: yes}\n  off: {record: yes, disabled: yes}\n  talk:\n  unused:\n  ~^show$: {record: yes}\n";
    let server = Server::with_paths("", paths);
    let api = server.api_address();
    let wait_offline = |names: &[&str]| {
        wait::until(format!("{names:?} to be offline"), 30, || {
            let list = server.api("/v3/viewer/paths").json();
            let offline = list["items"].as_array()?.iter().filter(|path| path["offlineSince"].is_string());
            offline.map(|path| &path["name"]).eq(names).then_some(())
        });
    };
    let publish = |path| NumberedPublisher::start(server.rtsp_address(), path, 1).unwrap();
    wait_offline(&["door"]);
    let publishers = ["show", "talk", "door"].map(publish);
    wait_offline(&[]);
    drop(publishers);
    wait_offline(&["door", "talk"]);
    wait::until("the problem", 60, || problems::list(api)?.into_iter().find(|it| it["code"] == "publisherMissing"));
    wait_start(api, "publisherMissing", &[r#""names":["door"]"#]);
    let _back = publish("door");
    wait_end(api, "publisherMissing");
    change(api, "DELETE", "paths/delete/talk", &Value::Null);
    wait_offline(&[]);
}

#[test]
fn filler_is_no_publisher() {
    let _limit = Deadline::seconds(150);
    let keys = "record: yes, alwaysAvailable: yes, alwaysAvailableTracks: [{codec: H264}]";
    let cluster = Cluster::with(&["a", "b"].map(|name| Setup::new(name).with_path("slate", keys)));
    let wait_missing = || {
        for node in &cluster.nodes {
            wait_start(node.api_address(), "publisherMissing", &[r#""names":["slate"]"#]);
            cluster.wait("the time", |_| node.ask("/v3/viewer/paths")["items"][0]["offlineSince"].is_string());
        }
    };
    wait_missing();
    let publisher = cluster.publish_numbered(1, "slate", 1);
    cluster.nodes.iter().for_each(|node| wait_end(node.api_address(), "publisherMissing"));
    drop(publisher);
    wait_missing();
}
