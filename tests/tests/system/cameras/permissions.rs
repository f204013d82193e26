//! Nothing grants `ptz` or `talk` but these actions.

use serde_json::json;
use weft_tests::auth_server::{AuthBehaviour, AuthServer};
use weft_tests::deadline::Deadline;
use weft_tests::http;
use weft_tests::onvif::OnvifCamera;
use weft_tests::server::Server;

use super::request;

fn start(camera: &OnvifCamera, keys: &str) -> Server {
    let server = Server::with_paths(keys, &format!("  door: {{source: '{}'}}\n", camera.source()));
    server.wait_log(&["source ready"]);
    server
}

/// Whether a login may move the camera and talk. The player's controls must agree.
fn granted(server: &Server, login: &str) -> [bool; 2] {
    let moved = request(server.hls_address(), login, "PUT /door/.camera/stop").status;
    assert_eq!(request(server.api_address(), login, "POST /v3/cameras/stop/door").status == 200, moved == 204);
    let headers = format!("Authorization: Bearer {login}\r\nContent-Type: application/sdp\r\n");
    // Once it is let in, the empty offer is refused.
    let talked = http::fetch(server.webrtc_address(), "POST", "/door/.talk/whip", &headers, 20).unwrap().status;
    assert!([204, 401].contains(&moved) && [400, 401].contains(&talked), "{login}: {moved}, {talked}");
    let (granted, controls) =
        ([moved == 204, talked == 400], request(server.hls_address(), login, "GET /door/.camera/controls").json());
    assert_eq!([controls["ptz"] == true, controls["talk"] == true], granted, "{login}");
    granted
}

#[test]
fn other_permissions_grant_neither() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&[]);
    assert_eq!(granted(&start(&camera, ""), ""), [false, false]);
    let server = start(
        &camera,
        "authInternalUsers:
  - {user: boss, pass: s, permissions: [{action: api}, {action: publish}, {action: read}, {action: playback}]}
  - {user: other, pass: s, permissions: [{action: ptz, path: yard}, {action: talk, path: door/.talk}]}
  - {user: mover, pass: s, permissions: [{action: ptz, path: door}]}
  - {user: talker, pass: s, permissions: [{action: talk, path: '~^d'}]}
",
    );
    let token = std::fs::read_to_string(server.folder().join("data/api.token")).unwrap();
    for login in ["boss:s", "other:s", token.trim()] {
        assert_eq!(granted(&server, login), [false, false]);
    }
    assert!(camera.reports("speaker opened").is_empty() && camera.reports("stops").is_empty());
    assert_eq!(["mover:s", "talker:s"].map(|login| granted(&server, login)), [[true, false], [false, true]]);
    assert_eq!(request(server.api_address(), "mover:s", "POST /v3/cameras/discover?node=absent").status, 401);
    assert_eq!(request(server.api_address(), "boss:s", "POST /v3/cameras/discover?node=absent").status, 404);
}

#[test]
fn endpoint_is_asked_only_with_its_key() {
    let _limit = Deadline::seconds(90);
    let (camera, auth) = (OnvifCamera::start(&[]), AuthServer::start());
    let issuer = format!("authMethod: jwt\nauthJWTJWKS: {}\n", auth.url("jwks"));
    let server = start(&camera, &issuer);
    assert_eq!(
        ["publish", "ptz"].map(|action| granted(&server, &auth.token(action, &json!({})))),
        [[false, false], [true, false]]
    );

    auth.behave(AuthBehaviour::Status(200));
    let endpoint = format!("authMethod: http\nauthHTTPAddress: {}\n", auth.url("auth"));
    let asked = || {
        ["ptz", "talk"].map(|action| auth.requests().iter().any(|it| it["action"] == action && it["path"] == "door"))
    };
    assert_eq!((granted(&start(&camera, &endpoint), "any:one"), asked()), ([false, false], [false, false]));
    let server = start(&camera, &format!("{endpoint}authHTTPCameraActions: yes\n"));
    assert_eq!((granted(&server, "any:one"), asked()), ([true, true], [true, true]));
}

#[test]
fn page_of_another_site_needs_a_login() {
    let _limit = Deadline::seconds(90);
    let camera = OnvifCamera::start(&[]);
    let users = "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: ptz}]}
  - {user: guard, pass: secret, permissions: [{action: ptz}]}";
    let server = start(&camera, users);
    for (headers, status) in [
        ("Sec-Fetch-Site: same-origin\r\n", 204),
        ("", 401),
        ("Authorization: Bearer guard:wrong\r\n", 401),
        ("Authorization: Bearer guard:secret\r\n", 204),
    ] {
        let headers = format!("Origin: http://site.example\r\n{headers}");
        let answer = http::fetch(server.hls_address(), "PUT", "/door/.camera/stop", &headers, 20).unwrap();
        assert_eq!(answer.status, status, "{headers}");
    }
}
