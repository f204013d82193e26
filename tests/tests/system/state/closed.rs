//! The law "Closed": making a file or folder unreadable or unwritable admits nobody who was refused.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use weft_base::state::files::{self, Importance};
use weft_tests::deadline::Deadline;
use weft_tests::{ports, problems, publisher, tools};

use super::site::{Site, stop, users};

/// Starts a node whose users exist only in its data folder, and whose RTMP port is closed only there.
fn restrict_through_api(site: &Site) {
    let node = site.start();
    assert!(site.admits_strangers());
    assert_eq!(site.patch(&json!({"authInternalUsers": users()})), 200);
    assert_eq!(site.patch(&json!({"rtmp": false})), 200);
    stop(node);
}

fn assert_closed(site: &Site, case: &str) {
    assert!(!site.admits_strangers(), "{case}: an anonymous publisher is admitted");
    assert!(TcpStream::connect(("127.0.0.1", site.ports.rtmp)).is_err(), "{case}: RTMP is open again");
}

/// Every file and folder below `folder`, and itself.
fn tree(site: &Site, folder: &Path) -> Vec<String> {
    let mut names = vec![folder.to_str().unwrap().to_owned()];
    for entry in fs::read_dir(site.path(&names[0])).into_iter().flatten() {
        names.extend(tree(site, &folder.join(entry.unwrap().file_name())));
    }
    names
}

/// Takes away first write access and then all access, to each file and folder in turn.
fn assert_law(site: &Site) {
    for name in tree(site, Path::new(".")) {
        for change in ["a-w", "a-rwx"] {
            let case = format!("chmod {change} {name}");
            match site.start_after(&case, "") {
                Ok(_node) => assert_closed(site, &case),
                Err(refusal) => {
                    let codes: &[i32] = if name == "./secret" { &[1] } else { &[2, 4] };
                    assert!(codes.contains(&refusal.code), "{case}: {refusal:?}");
                    let file = Path::new(&name).file_name().map_or("weft.yml", |file| file.to_str().unwrap());
                    let subject = if change == "a-w" { "weft-data" } else { file };
                    refusal.assert_says(refusal.code, &[subject, "the user root", "give root access to"]);
                }
            }
            // A final dot would need access to the folder itself.
            tools::run(Command::new("chmod").arg("u+rwX").arg(site.path(&name).components().as_path()));
        }
    }
    let _node = site.start();
    assert_closed(site, "with all permissions restored");
}

#[test]
fn lone_node_stays_closed() {
    let _limit = Deadline::seconds(180);
    let site = Site::new("pathDefaults: {record: yes, recordPath: 'footage/%path/%s'}");
    fs::create_dir_all(site.path("footage/cam")).unwrap();
    fs::write(site.path("footage/cam/1700000000.mp4"), "").unwrap();
    restrict_through_api(&site);
    assert_law(&site);
}

#[test]
fn cluster_member_stays_closed() {
    let _limit = Deadline::seconds(180);
    let address = format!("127.0.0.1:{}", ports::udp_pair());
    let site = Site::new(&format!(
        "cluster: {{address: '{address}', advertise: '{address}', bootstrap: {{expect: 1, peers: ['{address}'], secretFile: secret}}}}"
    ));
    fs::write(site.path("secret"), "a secret of this test's cluster").unwrap();
    restrict_through_api(&site);
    for entry in fs::read_dir(site.path("weft-data")).unwrap() {
        let name = entry.unwrap().file_name();
        assert!(files::ALL.iter().any(|entry| name == entry.name), "{name:?} is missing from the table");
    }
    assert_law(&site);
}

#[test]
fn lost_file_stops_the_start() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("");
    restrict_through_api(&site);
    for name in ["weft-data/raft.redb", "weft-data/node"] {
        let content = fs::read(site.path(name)).unwrap();
        for loss in ["rm", ": >"] {
            site.start_after(&format!("{loss} {name}"), "").unwrap_err().assert_says(4, &[name, "restore a backup"]);
        }
        fs::write(site.path(name), content).unwrap();
    }
    let _node = site.start();
    assert_closed(&site, "with the files restored");
}

/// Covers the entries that only edges, cameras, ACME and the like create.
#[test]
fn unreadable_entry_stops_the_start_or_is_listed() {
    let _limit = Deadline::seconds(180);
    let site = Site::new("");
    restrict_through_api(&site);
    for entry in files::ALL.iter().filter(|entry| entry.importance == Importance::Vital) {
        let file = format!("weft-data/{}", entry.name);
        // The bind mount ends with the node's namespace, but its mount point does not.
        let was_there = site.path(&file).exists();
        let script = format!("touch closed {file}; chmod 0 closed; mount --bind closed {file}");
        site.start_after(&script, "").unwrap_err().assert_says(4, &[&file, "the user root", "give root access to"]);
        if !was_there {
            fs::remove_file(site.path(&file)).unwrap();
        }
    }

    let useful: Vec<_> = files::ALL.iter().filter(|entry| entry.importance == Importance::Useful).collect();
    let files: Vec<_> = useful.iter().map(|entry| format!("weft-data/{}", entry.name)).collect();
    let script = format!("for file in {}; do rm -rf $file; echo kept >$file; chmod 0 $file; done", files.join(" "));
    let node = site.start_after(&script, "").unwrap();
    assert_closed(&site, "without the useful files");
    for file in &files {
        problems::wait_start(site.api(), "stateUnusable", &[file, "the user root", "restart"]);
    }
    stop(node);
    for file in &files {
        assert_eq!(fs::metadata(site.path(file)).unwrap().len(), 5, "{file} was replaced");
    }
    let _node = site.start_after(&format!("rm {}", files.join(" ")), "").unwrap();
    problems::wait_end(site.api(), "stateUnusable");
}

#[test]
fn read_only_folder_is_used_and_not_changed() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("");
    let mut node = site.start();
    let encoder = json!({"user": "any", "permissions": [{"action": "publish", "path": "lobby"}]});
    let mut users = users();
    users.as_array_mut().unwrap().push(encoder);
    assert_eq!(site.patch(&json!({"authInternalUsers": users})), 200);
    assert_eq!(site.patch(&json!({"rtmp": false})), 200);
    // After a disk error, the log was not closed.
    node.signal(weft_tests::sys::Signal::Kill);
    node.wait(10);

    let script = "mount --bind weft-data weft-data; mount -o remount,bind,ro weft-data";
    let _node = site.start_after(script, "").unwrap();
    assert_closed(&site, "read-only");
    publisher::claim(([127, 0, 0, 1], site.ports.rtsp).into(), "lobby").unwrap();
    problems::wait_start(site.api(), "diskFailed", &["weft-data", "changes are refused", "restart"]);
    for change in [json!({"authInternalUsers": []}), json!({"rtmp": true})] {
        assert_eq!(site.patch(&change), 503, "{change}");
    }
    assert_closed(&site, "after refused changes");
    problems::wait_codes(site.api(), &["diskFailed"]);
}

#[test]
fn node_without_state_runs_in_memory() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("");
    let full_disk = "mount -t tmpfs -o size=64k tmpfs weft-data; head -c 60k /dev/zero >weft-data/filler";
    for script in ["mount -t tmpfs -o ro tmpfs weft-data", full_disk] {
        let _node = site.start_after(&format!("mkdir -p weft-data; {script}"), "").unwrap();
        problems::wait_start(site.api(), "diskFailed", &["weft-data", "lost when the node stops", "--ephemeral"]);
        assert_eq!(site.patch(&json!({"authInternalUsers": users(), "rtmp": false})), 200);
        assert_closed(&site, script);
    }
}

#[test]
fn configuration_in_a_closed_folder_is_not_skipped() {
    let _limit = Deadline::seconds(60);
    let site = Site::new(&format!("authInternalUsers: {}", users()));
    fs::rename(site.path("weft.yml"), site.path("kept.yml")).unwrap();
    let install = "mount -t tmpfs tmpfs /usr/local; mkdir /usr/local/etc; cp kept.yml /usr/local/etc/weft.yml";
    let node = site.start_after(install, "").unwrap();
    assert!(!site.admits_strangers());
    stop(node);
    // The flag keeps a node that does start away from the default port of the API.
    let flags = format!("--api-port {}", site.ports.api);
    let refusal = site.start_after(&format!("{install}; chmod 0 /usr/local/etc"), &flags).unwrap_err();
    refusal.assert_says(
        2,
        &["/usr/local/etc/weft.yml", "the user root", "give root access to /usr/local/etc", "--config"],
    );
    let refusal = site.start_after("ln -s /not-mounted/weft.yml .", &flags).unwrap_err();
    refusal.assert_says(2, &["cannot read configuration file weft.yml"]);
}
