//! `weft inspect`, `paths`, `sessions`, `top` and `doctor` against running nodes, plus the packaged completions and man
//! pages.

use std::net::TcpListener;
use std::process::Command;

use serde_json::{Value, json};
use weft_tests::clients::{Client, Transport};
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::media::{Audio, Media, Video};
use weft_tests::process::Process;
use weft_tests::urls::Urls as _;
use weft_tests::{rtmp, rust_files, tools};

/// Runs `weft` in a node's environment and returns the exit code and all output.
fn weft(node: &Node, arguments: &str) -> (i32, String) {
    let mut command = node.command();
    if !arguments.starts_with("doctor") {
        command.env("WEFT_API", format!("http://{}", node.api_address()));
    }
    let output = command.args(arguments.split(' ')).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn as_json(node: &Node, arguments: &str) -> Value {
    let (_, text) = weft(node, &format!("{arguments} --json"));
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{arguments}: {text}"))
}

/// Starts two nodes and publishes `live/cam`, with B-frames and AAC, to the first.
fn cluster() -> (Cluster, Process) {
    let setup = |name| Setup::new(name).with_all_protocols().with_path("yard", "maxReaders: 1");
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let media = Media::new(Video::H264Reordered, Audio::Aac);
    let publisher = Client::Ffmpeg.publish_looping(&cluster.nodes[0], Transport::Tcp, "live/cam", media);
    cluster.wait_owner("live/cam", Some("a"));
    (cluster, publisher)
}

#[test]
fn inspect_by_path_and_url() {
    let _limit = Deadline::seconds(120);
    let (cluster, _publisher) = cluster();
    let [a, b] = &cluster.nodes[..] else { unreachable!() };
    for stream in ["live/cam".into(), a.rtsp("live/cam?start=whole"), a.rtmp("live/cam?start=whole"), a.hls("live/cam")]
    {
        let report = as_json(b, &format!("inspect {stream} --seconds 2"));
        let video = &report["tracks"][0];
        assert_eq!(
            json!([video["codec"], video["bFrames"], report["tracks"][1]["kind"]]),
            json!(["H264", true, "audio"])
        );
        for (figure, range) in [("frameRate", 22.0..28.0), ("keyframeInterval", 0.9..1.2), ("bitsPerSecond", 1e5..9e5)]
        {
            assert!(video[figure].as_f64().is_some_and(|it| range.contains(&it)), "{stream}: {figure} in {report}");
        }
        let findings = report["findings"].to_string();
        assert!(findings.contains("-bf 0") && !findings.contains("AAC"), "{stream}: {findings}");
        assert_eq!(report["conversions"], json!([{"from": "MPEG-4 Audio", "to": "Opus", "readers": 0}]));
    }
    let (code, text) = weft(a, "inspect live/cam --seconds 1");
    assert!(
        code == 0 && text.contains("frames lost 0, timestamp jumps 0") && text.lines().all(|line| line.len() <= 80),
        "{text}"
    );
    for (stream, words) in
        [("yard".into(), "no one is publishing"), (a.rtsp("yard").replace("//", "//me:s3cret@"), "404")]
    {
        let (code, text) = weft(b, &format!("inspect {stream}"));
        assert!(code == 1 && text.contains(words) && !text.contains("s3cret"), "{text}");
    }
}

#[test]
fn list_filters_and_live_top() {
    let _limit = Deadline::seconds(120);
    let (cluster, _publisher) = cluster();
    let node = &cluster.nodes[1];
    let _reader = rtmp::Player::start(node.rtmp_address(), "live/cam");
    for (arguments, field, expected) in [
        ("paths", "name", json!(["live/cam", "yard"])),
        ("paths live/*", "name", json!(["live/cam"])),
        ("paths ~a --state waiting", "name", json!(["yard"])),
        ("paths --node b", "name", json!([])),
        ("sessions --address 127.0.0.0/8", "protocol", json!(["rtsp", "rtmp"])),
        ("sessions --protocol RTMP", "node", json!(["b"])),
        ("sessions live/cam --state publish", "node", json!(["a"])),
        ("sessions --of-user ann", "id", json!([])),
        ("sessions --address 10.0.0.1", "id", json!([])),
    ] {
        cluster.wait(arguments, |_| {
            as_json(node, arguments)["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| item[field].clone())
                .collect::<Value>()
                == expected
        });
    }
    cluster.wait("rates", |_| as_json(node, "top")["paths"][0]["outboundBitsPerSecond"].as_u64() > Some(100_000));

    // `script` provides a terminal. `q` is typed once the rates are on screen.
    let keys = r#"(until grep -qs kbit/s screen; do sleep 0.1; done; printf q) | script -qefc '"$WEFT" top --interval 300ms' screen"#;
    let (mut shell, folder) = (Command::new("sh"), tempfile::tempdir().unwrap());
    shell.args(["-c", keys]).current_dir(folder.path());
    shell.env("WEFT", tools::weft()).env("WEFT_API", format!("http://{}", node.api_address()));
    let mut top = Process::start("weft top", shell);
    assert!(top.wait(30).success());
    assert!(top.log().contains("live/cam") && top.log().contains("READERS"));
    assert!(top.log().trim_end().ends_with("\x1b[?1049l"), "the screen was not restored");
}

#[test]
fn doctor_distinguishes_own_node_from_conflicts() {
    let _limit = Deadline::seconds(90);
    let mut cluster = Cluster::with_real_timers(&["a", "b"].map(|name| Setup::new(name).with_all_protocols()));
    let finds = |node: &Node, more: &str, expected: &[(&str, &str)]| {
        let report = as_json(node, &format!("doctor{more}"));
        let has = |(status, words): &(&str, &str)| {
            report["items"]
                .as_array()
                .unwrap()
                .iter()
                .any(|one| one["status"] == *status && one["message"].to_string().contains(words))
        };
        expected.iter().all(has)
    };
    let healthy = [("ok", "only the running node"), ("ok", "node.pem is valid"), ("ok", "all 2 nodes answer")];
    cluster.wait("a good report", |it| finds(&it.nodes[0], "", &healthy) && weft(&it.nodes[0], "doctor").0 == 0);
    assert!(finds(&cluster.nodes[0], " --data elsewhere", &[("warning", "a node with another data folder")]));
    let (own, other) = (&cluster.nodes[0], cluster.nodes[1].api_address());
    let elsewhere = format!(" --data elsewhere --api http://{other}");
    assert!(finds(own, &elsewhere, &[("note", "runs with other settings")]));
    assert!(!finds(own, &elsewhere, &[("error", "already in use")]));
    let mut from_root = Command::new(tools::weft());
    from_root.args(["doctor", "--data", "data", "--config"]).arg(own.data().with_file_name("weft.yml"));
    let report = from_root.current_dir("/").output().unwrap();
    assert!(String::from_utf8_lossy(&report.stdout).contains("only the running node"), "{report:?}");
    assert!(cluster.nodes.iter().all(|node| !node.log().contains("about=\"lifeline\"")), "a probe was logged");

    // Kill the only voter, so that no node can declare it down.
    let status = as_json(&cluster.nodes[0], "cluster status");
    let dead = usize::from(status["leader"] == "b");
    cluster.nodes[dead].kill();
    cluster.wait("the dead node", |it| {
        finds(
            &it.nodes[1 - dead],
            "",
            &[("error", "its heartbeats do not arrive"), ("warning", "cannot connect to the peer")],
        )
    });
    let (node, holder) =
        (&cluster.nodes[dead], format!("(pid {}): stop it, or change `rtspAddress`", std::process::id()));
    let _conflicting_listener = TcpListener::bind(node.rtsp_address()).unwrap();
    tools::run(Command::new("chmod").args(["-R", "o+rX"]).arg(node.data()));
    let expected =
        [("error", &*holder), ("warning", "every user can read"), ("warning", "no address to other machines")];
    let (code, text) = weft(node, "doctor");
    assert!(code == 1 && finds(node, "", &expected), "{text}");
}

#[test]
fn doctor_recognises_a_node_with_another_data_folder() {
    let _limit = Deadline::seconds(60);
    let cluster = Cluster::form(&["a"]);
    let other = tempfile::tempdir().unwrap();
    let doctor = cluster.nodes[0].command().arg("--data").arg(other.path()).arg("doctor").output().unwrap();
    let report = String::from_utf8_lossy(&doctor.stdout);
    assert!(report.contains("a node with another data folder") && !report.contains("stop it"), "{report}");
}

#[test]
fn move_to_the_present_owner_succeeds() {
    let _limit = Deadline::seconds(60);
    let cameras = weft_tests::camera::Cameras::start();
    let cluster = Cluster::with(&[Setup::new("a").with_path("door", &format!("source: '{}'", cameras.url("door")))]);
    let epoch = cluster.wait_owner("door", Some("a"));
    let (code, text) = weft(&cluster.nodes[0], "cluster move door a");
    assert!(code == 0 && text.contains("node a pulls door"), "{text}");
    assert_eq!(cluster.wait_owner("door", Some("a")), epoch);
}

#[test]
fn package_has_completions_and_man_pages() {
    let folder = tempfile::tempdir().unwrap();
    tools::run(Command::new(rust_files::root().join("deploy/install")).arg(tools::weft()).arg(folder.path()));
    let complete = "source share/bash-completion/completions/weft; COMP_WORDS=(weft doc) COMP_CWORD=1; _weft weft doc weft; echo $COMPREPLY";
    assert_eq!(tools::run(Command::new("bash").args(["-c", complete]).current_dir(folder.path())).trim(), "doctor");
    for file in ["man/man1/weft-cluster-drain.1", "zsh/site-functions/_weft", "fish/vendor_completions.d/weft.fish"] {
        assert!(
            std::fs::read_to_string(folder.path().join("share").join(file)).unwrap().contains("deadline"),
            "{file}"
        );
    }
}
