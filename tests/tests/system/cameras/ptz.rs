//! Moves and presets through a node that does not own the camera.

use serde_json::json;
use weft_tests::deadline::Deadline;
use weft_tests::onvif::OnvifCamera;
use weft_tests::server::Server;

use super::{USERS, pulled_by_first, request};

#[test]
fn camera_moves_through_another_node() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&[]);
    let cluster = pulled_by_first(&camera.source());
    let other = &cluster.nodes[1];
    let api = |line: &str| request(other.api_address(), "guard:secret", line);
    let player = |line: &str| request(other.hls_address(), "guard:secret", line);

    assert_eq!(api("POST /v3/cameras/move/door?pan=0.5&tilt=-1&seconds=10").status, 200);
    assert_eq!(camera.wait("moves", 1)["speeds"], json!([0.5, -1.0]));
    // The camera's own timeout is shorter.
    camera.wait("moves", 2);
    assert!(camera.reports("stops").is_empty());
    assert_eq!(player("PUT /door/.camera/stop").status, 204);
    camera.wait("stops", 1);
    cluster.wait("the audit entry", |_| {
        other.log().contains("act=ptz result=ok address=127.0.0.1 user=guard object=door")
    });

    assert_eq!(api("POST /v3/cameras/save/door?name=%3CYard%26").status, 200);
    let presets = json!([{"token": "1", "name": "<i>Gate"}, {"token": "2", "name": "<Yard&"}]);
    for controls in [api("GET /v3/cameras/controls/door"), player("GET /door/.camera/controls")] {
        assert_eq!(controls.json(), json!({"ptz": true, "presets": presets, "talk": true}));
    }
    assert_eq!(player("PUT /door/.camera/goto?preset=2").status, 204);
    assert_eq!(camera.wait("goes", 1)["preset"], "<Yard&");
    assert_eq!(api("POST /v3/cameras/goto/door?preset=9").status, 409);
    assert_eq!(api("POST /v3/cameras/move/door?pan=2").status, 400);
    assert_eq!(player("POST /door/.camera/stop").status, 405);
    drop(camera);
    cluster.wait("the refusal", |_| api("POST /v3/cameras/stop/door").status == 503);
}

/// The camera refuses a timeout, lacks `Stop`, and is pulled only on demand.
#[test]
fn camera_stops_when_client_or_node_leaves() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["no-timeout", "no-stop"]);
    let mut server =
        Server::with_paths(USERS, &format!("  door: {{source: '{}', sourceOnDemand: yes}}\n", camera.source()));
    assert_eq!(request(server.api_address(), "guard:secret", "POST /v3/cameras/move/door?zoom=1").status, 200);
    assert_eq!(camera.wait("moves", 1)["speeds"], json!([1.0]));
    assert_eq!(camera.wait("stops", 1)["speeds"], json!([0.0]));

    assert_eq!(
        request(server.api_address(), "guard:secret", "POST /v3/cameras/move/door?pan=1&seconds=10").status,
        200
    );
    server.terminate();
    assert_eq!(camera.wait("stops", 2)["speeds"], json!([0.0, 0.0]));
}

#[test]
fn camera_without_stop_or_presets_is_steered() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&["ignores-stop", "hangs-up-on-GetPresets"]);
    let server = Server::with_paths(USERS, &format!("  door: {{source: '{}'}}\n", camera.source()));
    server.wait_ready("door");
    let api = |line| request(server.api_address(), "guard:secret", line);
    assert_eq!(api("GET /v3/cameras/controls/door").json()["ptz"], true);
    assert_eq!(api("POST /v3/cameras/move/door?pan=1&seconds=0.1").status, 200);
    camera.wait("stops", 1);
}
