//! A core node shows an edge's problem in every place.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_codes, wait_start};
use weft_tests::{http, ports, wait};

use crate::api::console::open_stream;
use crate::cluster::edges::{add_path, is_live, join_scoped};
use crate::recording::support::{assert_says, run_weft};

const HEADLINE: &str = "Not being recorded: shop/door";

#[test]
fn problem_of_an_edge_shows_everywhere_at_the_centre() {
    let _limit = Deadline::seconds(150);
    let cameras = Cameras::start();
    let receiver = AuthServer::start();
    receiver.behave(AuthBehaviour::Status(200));
    let metrics = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let keys = format!(
        "metrics: yes\nmetricsAddress: {metrics}\nwebhooks: [{{url: '{}', secret: s, events: [problemStart, problemEnd]}}]",
        receiver.url("auth")
    );
    let mut cluster = Cluster::with(&[Setup::new("a").with(&keys)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    add_path(&cluster, "shop/door", &json!({"source": cameras.url("door"), "sourceNodes": ["shop"], "record": true}));
    cluster.wait("the camera", |cluster| is_live(&cluster.nodes[shop], "shop/door"));
    let centre = &cluster.nodes[0];
    let api = centre.api_address();
    let weft = |arguments: &str| run_weft(api, centre.data().parent().unwrap(), arguments, None);
    let wait_event = |kind: &str| {
        let matches = |event: &Value| event["type"] == kind && event["data"]["code"] == "notRecorded";
        wait::until(kind, 30, || receiver.requests().into_iter().find(matches))
    };
    let series = r#"weft_problems{code="notRecorded",severity="error",node="shop"} 1"#;
    let has_series = || http::get(metrics, "/metrics").unwrap().body.contains(series);
    wait_codes(api, &[]);
    assert_says(weft("problems"), 0, &["no problems"]);

    cameras.turn_off();
    // Nobody has asked for the list yet.
    cluster.wait("the log line", |_| centre.log().contains(&format!("problem started: {HEADLINE} (on shop)")));
    let problem = wait_start(api, "notRecorded", &[]);
    assert_eq!(problem["subject"], json!({"type": "path", "names": ["shop/door"], "omitted": 0}));
    assert_eq!(problem["nodes"], json!(["shop"]));
    assert_says(weft("problems"), 7, &[HEADLINE, "on shop", "[notRecorded]", "remedy:"]);
    let (code, text) = weft("problems --json");
    assert_eq!(code, 7);
    assert_eq!(serde_json::from_str::<Value>(&text).unwrap()["items"][0]["since"], problem["since"]);
    assert_says(weft("doctor --config weft.yml --data data"), 1, &[HEADLINE]);
    for command in ["cluster status", "paths", "top --once --interval 200ms"] {
        assert_says(weft(command), 0, &[HEADLINE]);
    }
    cluster.wait("the series", |_| has_series());
    let mut frames = open_stream(api, "").unwrap().take(120);
    assert!(frames.any(|frame| frame.contains(r#""problems":[{"code":"notRecorded""#)));
    let started = wait_event("problemStart");
    assert_eq!([&started["node"], &started["data"]["subject"]], [&json!("shop"), &problem["subject"]]);

    cameras.turn_on();
    cluster.wait("the log line", |_| centre.log().contains(&format!("problem ended: {HEADLINE} (on shop)")));
    assert_eq!(wait_event("problemEnd")["data"]["since"], problem["since"]);
    wait_codes(api, &[]);
    cluster.wait("the series to end", |_| !has_series());
}
