//! Cameras that only one node reaches, links that fail between running nodes, and nodes that are far away.

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::namespace;
use weft_tests::network::Network;
use weft_tests::numbered::StrictReader;

fn why(cluster: &Cluster, path: &str) -> String {
    let answer = cluster.nodes[0].get(&format!("/cluster/why/{path}"));
    answer.and_then(|answer| answer["why"].as_str().map(str::to_owned)).unwrap_or_default()
}

#[test]
fn camera_goes_to_node_that_reaches_it() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        let network = Network::of(3);
        let number_of_b = 1;
        // They listen on the loopback interface of c's machine.
        let cameras = network.machine(2).inside(Cameras::start);
        let names: Vec<String> = (0..6).map(|number| format!("cam{number}")).collect();
        let setup = |(number, name): (usize, &str)| {
            let setup = Setup::new(name).on(network.machine(number)).with_path("dead", "source: 'rtsp://127.0.0.1:9/'");
            let setup = setup.with_path("far", &format!("source: '{}', sourceNodes: [a, b]", cameras.url("far")));
            let own = |scheme: &str, end: &str| {
                format!("source: '{scheme}://{}:{end}'", network.machine(number_of_b).address())
            };
            let setup = setup.with_path("ts", &own("udp", "5000")).with_path("srt", &own("srt", "5001?mode=listener"));
            names.iter().fold(setup, |setup, path| setup.with_path(path, &format!("source: '{}'", cameras.url(path))))
        };
        let cluster = Cluster::with(&["a", "b", "c"].into_iter().enumerate().map(setup).collect::<Vec<_>>());
        cluster.wait("all cameras to be pulled", |_| names.iter().all(|name| cameras.readers(name) == 1));

        // These listen on b's address, and nobody sends to them yet.
        cluster.wait("the listeners to be on b", |cluster| {
            ["ts", "srt"].iter().all(|path| cluster.owner_of(path) == Some(1))
        });

        cluster.wait("two failed offers", |cluster| why(cluster, "dead").matches("tried: cannot connect").count() == 2);
        cluster.wait("one failed offer", |cluster| why(cluster, "far").contains("may only run on a, b. Node "));
        assert_eq!(cameras.accesses_of("far").len(), 0, "it was offered to a node that its keys exclude");

        // Its owner cannot reach it, so widening the rule makes c find it.
        let patched = cluster.nodes[0].send("PATCH", "/v3/config/paths/patch/far", &json!({"sourceNodes": []}));
        assert_eq!(patched.status, 200, "{}", patched.body);
        cluster.wait("the find to be recorded", |cluster| why(cluster, "far").contains("Node c reached the source"));
        assert!(why(&cluster, "far").contains("tried: cannot connect"));
    });
}

#[test]
fn relay_goes_round_cut_link_and_returns() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    // The reader's node also loses its link with the leader.
    let owner = cluster.leader();
    let (reader, third) = ((owner + 1) % 3, (owner + 2) % 3);
    let name = |at: usize| cluster.nodes[at].name.as_str();
    let _publisher = cluster.publish_numbered(owner, "cam", 1);
    cluster.wait_owner("cam", Some(name(owner)));
    let mut player = StrictReader::start(cluster.nodes[reader].rtsp_address(), "cam");
    player.read_from(1, 10).unwrap();
    let comes_from = |from: usize| {
        let relay = json!({"from": name(from), "to": name(reader)});
        cluster.wait("the relay to change its parent", |cluster| {
            let path = cluster.nodes[third].get("/v3/paths/get/cam").unwrap_or_default();
            path["relays"].as_array().is_some_and(|relays| relays.contains(&relay))
        });
    };
    let detours =
        |cluster: &Cluster| cluster.nodes[third].status().map_or(Value::Null, |status| status["detours"].clone());

    cluster.nodes[reader].cut_off(name(owner));
    comes_from(third);
    player.read_from(1, 60).unwrap();
    cluster.wait("the detour to be shown", |cluster| detours(cluster)[0]["via"] == name(third));
    // It still gets the log, so it accepts publishers.
    let _second = cluster.publish(reader, "second");

    cluster.nodes[reader].heal();
    comes_from(owner);
    player.read_from(1, 10).unwrap();
    cluster.wait("the detour to end", |cluster| detours(cluster) == json!([]));
}

#[test]
fn moved_nodes_find_each_other_through_third() {
    let _limit = Deadline::seconds(120);
    // Their names never resolve, and the peers in their files will be stale.
    let moving = |name: &str| Setup::new(name).in_cluster(&format!("advertise: {name}.invalid:1"));
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a"), moving("b"), moving("c")]);
    for node in &mut cluster.nodes[1..] {
        node.kill();
        node.change_mesh_port();
    }
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    cluster.wait("b and c to have a link", |cluster| {
        let nodes = cluster.nodes[1].get("/cluster/nodes").unwrap_or_default();
        nodes.as_array().into_iter().flatten().any(|node| node["name"] == "c" && node["reaches"] == json!(["a", "b"]))
    });
    let _publisher = cluster.publish_numbered(1, "cam", 1);
    cluster.wait_owner("cam", Some("b"));
    StrictReader::start(cluster.nodes[2].rtsp_address(), "cam").read_from(1, 10).unwrap();
}
