//! Ordinary steps after which a node would have other users or cameras than its owner expects.

use std::fs;

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::{problems, tools, wait};

use super::site::{Site, stop, users};

const ADD_DOOR: &str = "/v3/config/paths/add/door";

fn user(name: &str, pass: &str) -> Value {
    json!({"user": name, "pass": pass, "permissions": [{"action": "read"}]})
}

fn write_file(site: &Site, more: &str, paths: &str) {
    fs::write(site.path("weft.yml"), site.ports.configuration(more) + paths).unwrap();
}

fn run(site: &Site, arguments: &str) -> String {
    tools::run(&mut site.shell(&format!("\"$WEFT\" {arguments} --api http://{}", site.api())))
}

#[test]
fn file_does_not_start_in_another_folder() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("");
    let elsewhere = |name: &str, flags: &str| {
        site.start_after(
            &format!("mkdir -p {name}; cp server.* {name}; cd {name}"),
            &format!("--config ../weft.yml {flags}"),
        )
    };
    stop(site.start());
    stop(elsewhere("early", "").expect("there are no users to lose yet"));

    let node = site.start();
    assert_eq!(site.patch(&json!({"authInternalUsers": users()})), 200);
    stop(node);
    let folder = site.path("weft-data").display().to_string();
    for flags in ["--ephemeral", "--data trial"] {
        elsewhere("other", "").unwrap_err().assert_says(4, &["has users", &format!("--data {folder}")]);
        stop(elsewhere("other", flags).unwrap());
    }
    let node = elsewhere("other", &format!("--data {folder}")).unwrap();
    assert!(!site.admits_strangers());
    stop(node);

    fs::remove_dir_all(folder).unwrap();
    stop(elsewhere("other", "").expect("the users were deleted on purpose"));
}

#[test]
fn restored_users_follow_the_file() {
    let _limit = Deadline::seconds(120);
    let keys = |named: &[Value]| format!("authInternalUsers: {}", json!([&[users()[0].clone()], named].concat()));
    let site = Site::new(&keys(&[user("ann", "old"), user("bob", "secret")]));
    let node = site.start();
    assert_eq!(site.send("POST", "/v3/config/internal-users/add", &user("cat", "secret")).status, 200);
    run(&site, "cluster backup saved");
    stop(node);

    write_file(&site, &keys(&[user("ann", "new")]), "");
    let _node = site.start_after("rm -r weft-data; \"$WEFT\" cluster restore saved", "").unwrap();
    let hls = ([127, 0, 0, 1], site.ports.hls).into();
    let status = |login| {
        weft_tests::http::fetch(hls, "GET", "/cam/", &format!("Authorization: Bearer {login}\r\n"), 20).unwrap().status
    };
    assert_eq!(["ann:new", "cat:secret", "ann:old", "bob:secret"].map(status), [200, 200, 401, 401]);
}

#[test]
fn trial_of_an_export_is_listed_and_can_be_undone() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("");
    let has_door = || site.get("/v3/config/paths/get/door").is_some();
    let node = site.start();
    assert_eq!(site.send("POST", ADD_DOOR, &json!({"maxReaders": 3})).status, 200);
    assert_eq!(site.patch(&json!({"authInternalUsers": users()})), 200);
    fs::write(site.path("export.yml"), run(&site, "config export --secrets")).unwrap();
    stop(node);

    let node = site.start_after("true", "--config export.yml").unwrap();
    wait::until("the changes to end", 30, || run(&site, "config history").contains("agrees with").then_some(()));
    stop(node);
    let _node = site.start();
    let problem = problems::wait_start(site.api(), "fileReverted", &[]);
    assert!(!has_door() && site.admits_strangers());

    let command = problem["remedy"].as_str().unwrap().split('`').nth(1).unwrap().strip_prefix("weft ").unwrap();
    run(&site, &format!("{command} --yes"));
    assert!(has_door() && !site.admits_strangers());
    problems::wait_end(site.api(), "fileReverted");
}

#[test]
fn camera_that_outlives_its_copy_in_the_file_is_listed() {
    let _limit = Deadline::seconds(120);
    let site = Site::new("");
    let _node = site.start();
    assert_eq!(site.send("POST", ADD_DOOR, &json!({"title": "Door", "maxReaders": 3})).status, 200);
    write_file(&site, "", "  door: {maxReaders: 3}\n");
    wait::until("the node to notice the copy", 30, || {
        fs::read_to_string(site.path("weft-data/file-settings.json")).ok().filter(|seen| seen.contains("door"))
    });
    write_file(&site, "", "");
    problems::wait_start(site.api(), "fileOverridden", &["`paths.door`"]);
    assert_eq!(site.send("DELETE", "/v3/config/paths/delete/door", &Value::Null).status, 200);
    problems::wait_codes(site.api(), &[]);
}
