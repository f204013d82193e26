//! Requests that schemathesis generates from `/openapi.json` cause no server errors, and responses match the schema.

use std::process::Command;

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;
use weft_tests::{namespace, tools};

use super::send;

/// Schemathesis has no credentials, so it cannot set commands or files. The namespace keeps sources off the network.
#[test]
fn schemathesis_finds_no_server_error() {
    namespace::alone(|| {
        let long = std::env::var("WEFT_RUNS").ok();
        let seconds = if long.is_some() { 3000 } else { 300 };
        let _limit = Deadline::seconds(seconds + 30);
        let server = Server::with("chaos: yes");
        let _publisher = Publisher::start(server.rtsp_address(), "cam").unwrap();
        let mut document = server.api("/openapi.json").json();
        // The API must not be moved or switched off during the run.
        let global = document["components"]["schemas"]["GlobalConf"]["properties"].as_object_mut().unwrap();
        global.retain(|key, _| !key.starts_with("api"));
        // The others are on other ports.
        let paths = document["paths"].as_object_mut().unwrap();
        paths.retain(|_, methods| methods.as_object().unwrap().values().all(|it| it["servers"].is_null()));
        // `force` would remove the only node, and a random `If-Match` keeps every change from being tried.
        for methods in document["paths"].as_object_mut().unwrap().values_mut() {
            for operation in methods.as_object_mut().unwrap().values_mut() {
                operation["parameters"]
                    .as_array_mut()
                    .unwrap()
                    .retain(|one| one["name"] != "force" && one["in"] != "header");
            }
        }
        std::fs::write(server.folder().join("openapi.json"), document.to_string()).unwrap();

        let mut command = Command::new(tools::python());
        let checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance";
        command.args(["-m", "schemathesis.cli", "run", "openapi.json", "--seed=1", "--checks", checks]);
        command.args(["--suppress-health-check=all", "--generation-with-security-parameters=false", "--warnings=off"]);
        // It correctly returns 503 after a drain.
        command.arg("--exclude-path=/ready");
        // This response never ends.
        command.arg("--exclude-path=/cluster/live");
        // It would send probes to this machine's networks.
        command.arg("--exclude-path=/v3/cameras/discover");
        match &long {
            Some(examples) => command.args(["--phases=coverage,fuzzing", "--max-examples", examples]),
            None => command.args(["--phases=fuzzing", "--mode=positive", "--max-examples=3"]),
        };
        command.arg(format!("--url=http://{}", server.api_address())).env("no_proxy", "*").current_dir(server.folder());
        let mut schemathesis = Process::start("schemathesis", command);
        assert!(schemathesis.wait(seconds).success(), "{}", schemathesis.log());
        assert!(!server.process.log().contains("panicked"));
        #[expect(clippy::print_stdout, reason = "prints measurements")]
        let () = println!("{}", schemathesis.log());
    });
}

#[test]
fn idle_and_unsupported_routes_match_mediamtx() {
    let _limit = Deadline::seconds(60);
    let server = Server::with_paths("", "  idle:\n");
    let listed = &server.api("/v3/paths/list").json()["items"][0];
    assert!(listed["name"] == "idle" && listed["ready"] == false, "{listed}");
    for route in ["/v3/recordings/list", "/v3/paths/forward/list?path=idle"] {
        assert_eq!(server.api(route).json(), json!({"itemCount": 0, "pageCount": 0, "items": []}));
    }
    assert_eq!(server.api("/v3/recordings/get/a/b").json(), json!({"name": "a/b", "segments": []}));
    for (route, status) in [
        ("DELETE /v3/recordings/deletesegment?path=idle&start=2026-01-01T00:00:00Z", 400),
        ("GET /v3/paths/forward/list", 400),
        ("GET /v3/paths/forward/list?path=other", 404),
        ("GET /v3/paths/forward/get?path=idle&id=00000000-0000-4000-8000-000000000000", 404),
        ("GET /v3/moqsessions/list", 404),
        ("GET /v3/paths/list?page=1&page=2", 400),
    ] {
        let answer = send(&server, route, "", &Value::Null);
        assert_eq!((answer.status, &answer.json()["status"]), (status, &json!("error")), "{route}");
    }
}
