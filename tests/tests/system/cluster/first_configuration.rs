//! The files that count when a cluster forms, and when a node joins.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};

use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::publisher::Refused;
use weft_tests::{http, ports, tools, wait};

use super::growing::{recorded, run_on, segments, start_alone, wait_ready};

/// Anonymous clients may watch, and use the API on this machine. Only `ann` may publish.
pub(super) const USERS: &str = "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}
  - {user: any, permissions: [{action: read}, {action: playback}]}
  - {user: ann, pass: s3cret, permissions: [{action: publish}]}";

pub(super) fn refuses_strangers(cluster: &Cluster, at: usize) -> bool {
    matches!(cluster.try_publish(at, "stranger"), Err(Refused::Status(401)))
}

#[test]
fn users_and_cameras_come_from_the_files_that_have_them() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(&[
        Setup::new("a").with("mode: witness").with_path("unused", ""),
        Setup::new("b"),
        Setup::new("c").with_path("door", "maxReaders: 3"),
        Setup::new("d").with(USERS).with_path("till", ""),
    ]);
    for at in 1..4 {
        assert!(refuses_strangers(&cluster, at));
        assert_eq!(cluster.nodes[at].ask("/v3/config/paths/get/door")["maxReaders"], 3);
    }
    wait_start(cluster.nodes[1].api_address(), "fileDiffers", &["`paths.till`"]);
}

#[test]
fn restricted_node_stays_closed_in_an_open_cluster() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let api = cluster.nodes[0].api_address();
    let token = cluster.nodes[0].token(600);
    let late = cluster.add(&Setup::new("b").with(USERS));
    for _ in 0..2 {
        cluster.nodes[late].start_with(&["--join", &token]);
        cluster.wait_formed();
        assert!(refuses_strangers(&cluster, late) && !refuses_strangers(&cluster, 0));
    }
    drop(cluster.publish(late, "own?user=ann&pass=s3cret"));
    wait_start(api, "usersNotApplied", &["this node refuses them"]);

    let open = cluster.nodes[0].ask("/cluster/status")["configuration"]["revision"].to_string();
    let configure = |arguments: [&str; 2]| {
        let own_api = format!("http://{}", cluster.nodes[late].api_address());
        tools::run(cluster.nodes[late].command().arg("config").args(arguments).args(["--yes", "--api", &own_api]));
    };
    configure(["import", "weft.yml"]);
    wait_end(api, "usersNotApplied");
    assert!(refuses_strangers(&cluster, 0));
    // From now on, opening the cluster opens this node too.
    configure(["rollback", &open]);
    drop(cluster.publish(late, "stranger"));
}

#[test]
fn publishers_that_wait_for_the_formation_are_checked() {
    let _limit = Deadline::seconds(120);
    let mut cluster =
        Cluster::configure(Timers::Patient, &[Setup::new("a"), Setup::new("b"), Setup::new("c").with(USERS)]);
    cluster.nodes[0].start();
    let mut client = wait::until("the RTSP port", 30, || TcpStream::connect(cluster.nodes[0].rtsp_address()).ok());
    let sdp = "v=0\r\no=- 0 0 IN IP4 127.0.0.1\r\ns=x\r\nt=0 0\r\nm=audio 0 RTP/AVP 0\r\na=control:a\r\n";
    let head = "ANNOUNCE rtsp://localhost/early RTSP/1.0\r\nCSeq: 1\r\nContent-Type: application/sdp";
    write!(client, "{head}\r\nContent-Length: {}\r\n\r\n{sdp}", sdp.len()).unwrap();

    cluster.nodes[1..].iter_mut().for_each(Node::start);
    let status = BufReader::new(client).lines().next().unwrap().unwrap();
    // On a busy machine, the formation can outlast the hold.
    assert!(status.contains(" 401 ") || status.contains(" 503 "), "{status}");
}

#[test]
fn protected_footage_stays_hidden_in_an_open_cluster() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let playback = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let mut cluster = Cluster::with(&[Setup::new("a").with(&format!("playback: yes\nplaybackAddress: {playback}"))]);
    let token = cluster.nodes[0].token(600);
    let users = USERS.replace(", {action: playback}", "");
    let used = cluster.add(&Setup::new("b").with(&users).with_path("door", &recorded(&cameras, "door")));
    start_alone(&mut cluster.nodes[used]);
    cluster.wait_for("footage", |cluster| segments(&cluster.nodes[used], "door").pop());
    cluster.nodes[used].terminate();
    assert_eq!(run_on(&cluster.nodes[used], "cluster leave").0, 0);
    cluster.nodes[used].start_with(&["--join", &token]);
    cluster.wait_formed();

    let start = cluster.wait_for("the list of footage", |cluster| segments(&cluster.nodes[0], "door").pop());
    let route = format!("/get?path=door&duration=9&start={}", start.trim_matches('"').replace('+', "%2B"));
    let has_media = || {
        let response = http::fetch(playback, "GET", &route, "", 20);
        response.is_ok_and(|response| response.body.windows(4).any(|name| name == b"mdat"))
    };
    assert!(!has_media());
    assert_ne!(http::get(playback, "/list?path=door").unwrap().status, 200);
    wait_start(cluster.nodes[0].api_address(), "fileDiffers", &["does not record"]);
    // Without the guard, the same request works.
    std::fs::remove_file(cluster.nodes[used].data().join("newcomer")).unwrap();
    cluster.nodes[used].start();
    wait::until("the footage", 30, || has_media().then_some(()));
}

#[test]
fn users_of_a_node_that_missed_the_formation_count() {
    let _limit = Deadline::seconds(150);
    // The witness does not wait for the others, which has the effect of a node that dies as the cluster forms.
    let witness = Setup::new("a").with("mode: witness").with_variable("WEFT_CLUSTER_BOOTSTRAP_EXPECT", "1");
    let late = Setup::new("c").with(USERS).with_path("door", "maxReaders: 3");
    let mut cluster = Cluster::configure(Timers::Patient, &[witness, Setup::new("b"), late]);
    for node in &mut cluster.nodes[..2] {
        node.start();
        wait::until("a quorum", 30, || node.status().filter(|status| status["quorum"] == true));
    }
    wait_ready(&cluster.nodes[1]);
    assert!(!refuses_strangers(&cluster, 1));
    wait_start(cluster.nodes[1].api_address(), "usersNotApplied", &["an absent node"]);

    cluster.nodes[2].start();
    cluster.wait("the late node's users", |cluster| refuses_strangers(cluster, 1));
    wait_end(cluster.nodes[1].api_address(), "usersNotApplied");
    assert_eq!(cluster.nodes[1].ask("/v3/config/paths/get/door")["maxReaders"], 3);
}
