//! A node without a quorum records its cameras, and the backup of a single node is complete.

use serde_json::json;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;

use super::edges::{add_path, is_live, play, receive};
use super::first_configuration::{USERS, refuses_strangers};
use super::growing::{recorded, run_on, segments, start_alone};
use crate::auth::link_lifetime::{first_path, share};
use crate::recording::support::assert_says;

#[test]
fn only_node_after_a_power_cut_records() {
    let _limit = Deadline::seconds(150);
    let cameras = Cameras::start();
    let setup = |name| {
        Setup::new(name)
            .with_path("owned", &recorded(&cameras, "owned"))
            .with_path("named", &(recorded(&cameras, "named") + ", sourceNodes: [a]"))
            .with_path("foreign", &(recorded(&cameras, "foreign") + ", sourceNodes: [b]"))
            .with_path("exclusive", &(recorded(&cameras, "exclusive") + ", sourceNodes: [a], sourceExclusive: yes"))
    };
    let mut cluster = Cluster::with(&["a", "b", "c"].map(setup));
    cluster.wait_readable("owned");
    if cluster.wait_owned("owned") != 0 {
        cluster.move_to(0, "owned");
    }
    cluster.wait_owner("owned", Some("a"));
    // This write stores that the move was committed, which an idle node does only after a moment.
    add_path(&cluster, "later", &json!({}));
    cluster.wait_formed();
    cluster.nodes.iter_mut().for_each(|node| _ = node.kill());
    let recordings = cluster.nodes[0].data().with_file_name("recordings");
    let files = |path| std::fs::read_dir(recordings.join(path)).map_or(0, Iterator::count);
    let before = ["owned", "named"].map(|path| (path, files(path)));

    cluster.nodes[0].start();
    for (path, count) in before {
        cluster.wait("a new recording", |cluster| is_live(&cluster.nodes[0], path) && files(path) > count);
        play(&cluster.nodes[0], path);
    }
    assert_eq!((cameras.readers("foreign"), cameras.readers("exclusive")), (0, 0));
    assert!(!segments(&cluster.nodes[0], "named").is_empty());
    assert!(!run_on(&cluster.nodes[0], "cluster status").1.contains("detour"));
    assert_says(run_on(&cluster.nodes[0], "cluster backup saved"), 0, &["warning: no quorum", "bytes written"]);

    let mut viewer = play(&cluster.nodes[0], "named");
    let connections = cameras.accesses_of("named").len();
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    cluster.wait_formed();
    cluster.wait_pulled(&cameras, &["owned", "named", "foreign", "exclusive"].map(str::to_owned));
    cluster.wait_owner("named", Some("a"));
    play(&cluster.nodes[1], "named");
    receive(&mut viewer);
    assert_eq!(cameras.accesses_of("named").len(), connections, "the camera was interrupted");
    cluster.wait("the footage on another node", |cluster| !segments(&cluster.nodes[1], "named").is_empty());
}

#[test]
fn standalone_backup_has_the_file() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::configure(Timers::Patient, &[]);
    let original = Setup::new("a").with(USERS).with_path("door", "maxReaders: 3").with_path("gone", "");
    let fewer_users = Setup::new("fewer").with("authInternalUsers: [{user: any, permissions: [{action: api}]}]");
    for setup in [&original, &Setup::new("bare"), &original, &fewer_users] {
        cluster.add(setup);
    }
    start_alone(&mut cluster.nodes[0]);
    add_path(&cluster, "added", &json!({}));
    assert_eq!(cluster.nodes[0].send("DELETE", "/v3/config/paths/delete/gone", &json!({})).status, 200);
    let guard = json!({"user": "guard", "pass": "secret", "permissions": [{"action": "read"}]});
    assert_eq!(cluster.nodes[0].send("POST", "/v3/config/internal-users/add", &guard).status, 200);
    let token = share(cluster.nodes[0].api_address(), "guard:secret", "door");
    assert_says(run_on(&cluster.nodes[0], "cluster backup ../saved"), 0, &[]);

    for at in 1..4 {
        let (code, text) = run_on(&cluster.nodes[at], "cluster restore ../saved");
        assert_eq!((code, text.contains("file lacks")), (0, at != 2), "{text}");
        start_alone(&mut cluster.nodes[at]);
        let [paths, users] = ["paths", "internal-users"]
            .map(|list| [at, 0].map(|at| cluster.nodes[at].ask(&format!("/v3/config/{list}/list"))));
        assert_eq!(paths[0], paths[1]);
        if at == 3 {
            // A file with users of its own decides all but those that the API has added.
            assert_eq!((&users[0]["itemCount"], &users[0]["items"][0]["user"]), (&json!(2), &json!("guard")));
        } else {
            assert_eq!(users[0], users[1]);
        }
        assert_eq!(first_path(cluster.nodes[at].api_address(), &token).unwrap(), "door");
        assert!(refuses_strangers(&cluster, at));
    }
}
