//! `apiPrivilegedIPs` lets tools without credentials change commands and see secrets.

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;

use super::send;

const GLOBAL: &str = "PATCH /v3/config/global/patch";
const LISTED: &str = "X-Forwarded-For: 192.0.2.1\r\n";
const UNLISTED: &str = "X-Forwarded-For: 198.51.100.1\r\n";
const WITHOUT_API: &str = "X-Forwarded-For: 192.0.2.2\r\n";

fn start() -> Server {
    let keys = "apiTrustedProxies: [127.0.0.1]\napiPrivilegedIPs: [192.0.2.0/24]\n\
                authInternalUsers: [{user: any, ips: [127.0.0.1, 192.0.2.1, 198.51.100.1], permissions: [{action: api}]}]";
    let camera = "  cam: {source: 'rtsp://me:secret@127.0.0.1:1/x', sourceOnDemand: yes, srtReadPassphrase: '0123456789', \
                  forward: [{dest: 'rtmp://127.0.0.1:1/live#key'}]}\n";
    Server::with_paths(keys, camera)
}

#[test]
fn listed_caller_changes_commands_and_renames_a_camera() {
    let _limit = Deadline::seconds(60);
    let server = start();
    let patch = |caller| send(&server, "PATCH /v3/config/paths/patch/cam", caller, &json!({"runOnReady": "true"}));
    let refused = patch(UNLISTED);
    assert!(refused.status == 401 && refused.body.contains("apiPrivilegedIPs"), "{refused:?}");
    assert_eq!([patch(WITHOUT_API).status, patch(LISTED).status], [401, 200]);

    let get = |caller, name| send(&server, &format!("GET /v3/config/paths/get/{name}"), caller, &Value::Null);
    assert!(["secret", "0123456789", "#key"].iter().all(|secret| !get(UNLISTED, "cam").body.contains(secret)));
    assert!(get(LISTED, "cam?secrets=false").body.contains("<redacted>"));
    let mut camera = get(LISTED, "cam").json();
    assert_eq!(camera["source"], "rtsp://me:secret@127.0.0.1:1/x");
    assert_eq!(send(&server, "DELETE /v3/config/paths/delete/cam", LISTED, &Value::Null).status, 200);
    let added = send(&server, "POST /v3/config/paths/add/door", LISTED, &camera);
    assert_eq!(added.status, 200, "{}", added.body);
    camera["name"] = "door".into();
    assert_eq!(get(LISTED, "door").json(), camera);
}

#[test]
fn api_cannot_widen_the_list() {
    let _limit = Deadline::seconds(60);
    let server = start();
    assert_eq!(send(&server, GLOBAL, LISTED, &json!({"apiPatchNull": "remove"})).status, 200);
    for list in [json!(["0.0.0.0/0"]), Value::Null] {
        assert_eq!(send(&server, GLOBAL, LISTED, &json!({"apiPrivilegedIPs": list})).status, 400);
    }
    for body in [
        json!({"apiTrustedProxies": ["198.51.100.1"]}),
        json!({"clientAddressHeader": "X-Mine"}),
        json!({"apiAllowOrigins": ["https://a.example"]}),
    ] {
        assert_eq!(send(&server, GLOBAL, UNLISTED, &body).status, 401, "{body}");
    }
    let unchanged = send(&server, GLOBAL, UNLISTED, &server.api("/v3/config/global/get").json());
    assert_eq!(unchanged.status, 200, "{}", unchanged.body);
}
