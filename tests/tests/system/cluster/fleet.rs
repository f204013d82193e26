//! The centre sees every site, and a site that is off affects no request about the others.

use std::net::SocketAddr;

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::{http, ports};

use super::edges::{add_path, join_edge};
use crate::recording::support::run_weft;

#[test]
fn core_nodes_export_the_edges() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let addresses = [(); 4].map(|()| SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let setup = |(name, address)| Setup::new(name).with(&format!("metrics: yes\nmetricsAddress: {address}"));
    let mut cluster =
        Cluster::with_real_timers(&["a", "b", "c", "d"].into_iter().zip(addresses).map(setup).collect::<Vec<_>>());
    let shop = join_edge(&mut cluster, "shop");
    let count = |start: &str, end: &str| -> usize {
        let pages = addresses.map(|address| http::get(address, "/metrics").unwrap().body);
        pages.iter().flat_map(|page| page.lines()).filter(|line| line.starts_with(start) && line.ends_with(end)).count()
    };
    add_path(&cluster, "door", &json!({"source": cameras.url("door"), "sourceNodes": ["shop"], "record": true}));
    cluster.wait("the edge's recording", |_| count(r#"weft_record_open_segments{node="shop"}"#, " 1") == 1);
    assert_eq!(count(r#"weft_record_free_bytes{node="shop"}"#, ""), 1);
    assert_eq!(count(r#"weft_mesh_connected{peer="shop""#, ""), 3, "only the voters have a link");

    cameras.turn_off();
    cluster.wait("the dead camera", |_| count(r#"weft_source_failing{name="door",node="shop"}"#, " 1") == 1);
    let (_, listed) = run_weft(cluster.nodes[0].api_address(), "/".as_ref(), "paths --state failing", None);
    assert!(listed.lines().any(|line| line.starts_with("door ")), "{listed}");

    let typo = json!({"source": cameras.url("yard"), "sourceNodes": ["shpo"]});
    let added = cluster.nodes[0].send("POST", "/v3/config/paths/add/yard", &typo).json();
    for warnings in [&added["warnings"], &cluster.nodes[0].ask("/cluster/status")["warnings"]] {
        assert!(warnings.to_string().contains("of yard match no member"), "{warnings}");
    }
    cluster.wait("the series of the typo", |_| count("weft_paths_unplaceable", " 1") == 4);

    cluster.nodes[shop].kill();
    cluster.wait("the edge to be named", |_| {
        count(r#"weft_cluster_member{node="shop""#, r#"role="edge",state="down"} 1"#) == 4
    });
}

#[test]
fn absent_edge_fails_only_requests_about_its_paths() {
    let _limit = Deadline::seconds(120);
    let (cameras, storage) = (Cameras::start(), tempfile::tempdir().unwrap());
    let defaults = format!(
        "pathDefaults: {{record: yes, recordSegmentDuration: 1s, recordUploadPath: '{}'}}",
        storage.path().display()
    );
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a").with(&defaults)]);
    let [shop, ship] = ["shop", "ship"].map(|name| join_edge(&mut cluster, name));
    for (path, node) in [("door", "shop"), ("deck", "ship")] {
        add_path(&cluster, path, &json!({"source": cameras.url(path), "sourceNodes": [node]}));
    }
    let _publishers = [cluster.publish_numbered(0, "lobby", 1), cluster.publish_numbered(shop, "till", 2)];
    let stored_start = |path| {
        cluster.wait_for("an upload", |cluster| {
            let first = &cluster.nodes[0].get(&format!("/v3/recordings/segments/{path}"))?["items"][0];
            first["start"].as_str().filter(|_| first["nodes"].to_string().contains("storage")).map(str::to_owned)
        })
    };
    let [start, _] = ["deck", "till"].map(stored_start);
    let delete = format!("/v3/recordings/deletesegment?path=deck&start={start}");
    assert_eq!(cluster.nodes[shop].send("DELETE", &delete, &Value::Null).status, 409);
    let all_time =
        format!("start=2020-01-01T00:00:00Z&end={}", weft_base::clock::rfc3339_millis(std::time::SystemTime::now()));
    let unprotect = format!("/v3/recordings/unprotect/deck?{all_time}");
    assert_eq!(cluster.nodes[ship].send("POST", &unprotect, &Value::Null).status, 409);

    cluster.nodes[shop].kill();
    cluster.wait("the edge to be down", |cluster| cluster.sees(0, shop, "down"));
    let status = |method, route: &str| cluster.nodes[0].send(method, route, &Value::Null).status;
    assert_eq!(status("DELETE", &delete), 200);
    let protect = |path| status("POST", &format!("/v3/recordings/protect/{path}?{all_time}"));
    assert_eq!(["deck", "lobby", "door", "till"].map(protect), [200, 200, 503, 503]);
    let gone = "0b8f6d0e-5c1a-4d5e-9a53-2f4b7c9e1a10";
    assert_eq!(status("GET", &format!("/v3/rtspsessions/get/{gone}")), 404);
    assert_eq!(status("POST", &format!("/v3/rtspsessions/kick/{gone}")), 404);

    // The camera has left the edge, and the core node has restarted, but the edge still has its footage.
    assert_eq!(
        cluster.nodes[0].send("PATCH", "/v3/config/paths/patch/door", &json!({"sourceNodes": ["a"]})).status,
        200
    );
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.wait("the list to name the edge", |cluster| {
        cluster.nodes[0].get("/v3/recordings/segments/door").is_some_and(|page| page["missingNodes"] == json!(["shop"]))
    });
}
