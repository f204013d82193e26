//! A standalone node takes some users from its file, and others from the API.

use serde_json::{Value, json};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::wait;

use super::link_lifetime::{first_path, share};
use super::setup::send_json;

fn user(name: &str) -> Value {
    json!({"user": name, "pass": "secret", "permissions": [{"action": "read"}]})
}

#[test]
fn user_deleted_from_the_file_loses_access() {
    let _limit = Deadline::seconds(90);
    let keys = |names: &[&str]| format!("authInternalUsers: {}", Value::from_iter(names.iter().copied().map(user)));
    let mut server = Server::with(&keys(&["ann", "bob"]));
    let api = server.api_address();
    assert_eq!(send_json(&server, "POST", "/v3/config/paths/add/door", "{}").status, 200);
    assert_eq!(send_json(&server, "POST", "/v3/config/internal-users/add", &user("cat").to_string()).status, 200);
    let token = share(api, "bob:secret", "door");
    let admitted = || ["ann:secret", "bob:secret", "cat:secret", &token].map(|login| first_path(api, login).is_some());
    assert_eq!(admitted(), [true; 4]);

    server.rewrite(&server.ports().configuration(&keys(&["ann"])));
    for line in
        ["the user `bob` is removed", "a read link to `door` ends", "a change of links, logins or other records"]
    {
        server.wait_log(&[line]);
    }
    assert_eq!(admitted(), [true, false, true, false]);

    server.terminate();
    server.start_again();
    server.rewrite(&server.ports().configuration(&keys(&["ann", "bob"])));
    wait::until("the user to return", 30, || first_path(api, "bob:secret"));
    assert_eq!(admitted(), [true, true, true, false]);
}
