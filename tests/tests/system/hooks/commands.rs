//! On one node, each `runOn…` command runs with its variables for as long as its state lasts.

use weft_tests::publisher::Publisher;
use weft_tests::rtsp::Player;
use weft_tests::server::Server;
use weft_tests::sys::Signal;
use weft_tests::{http, wait};

use super::scripts::{Notes, publish_file, terminate, wait_exited};

#[test]
fn commands_get_variables_and_are_stopped() {
    let notes = Notes::new();
    let (connection, source) =
        ("$MTX_CONN_TYPE $MTX_CONN_ID", "$MTX_PATH $G1 $MTX_QUERY $MTX_SOURCE_TYPE $MTX_SOURCE_ID");
    let reader = "$RTSP_PORT $MTX_QUERY $MTX_READER_TYPE $MTX_READER_ID";
    let hook =
        |key: &str, text: &str, script: &str| format!("{key}: {}", notes.command(&format!("{key} {text}"), script));
    let global = [hook("runOnConnect", connection, ""), hook("runOnDisconnect", connection, "")];
    let path = [
        hook("runOnReady", source, &notes.grandchild("ready")),
        hook("runOnNotReady", source, ""),
        hook("runOnOnline", source, ""),
        hook("runOnOffline", source, ""),
        hook("runOnRead", reader, &notes.grandchild("read")),
        hook("runOnUnread", reader, ""),
    ];
    let mut server = Server::with_paths(&global.join("\n"), &format!("  '~^cam/(.+)$': {{{}}}\n", path.join(", ")));

    let publisher = Publisher::start(server.rtsp_address(), "cam/front?a=1&b=2").unwrap();
    let player = Player::start(server.rtsp_address(), &server.rtsp("cam/front?x=';$(id)`id`"));
    let described = server.path("cam/front").unwrap();
    let [source_id, reader_id] = [&described["source"], &described["readers"][0]].map(|it| it["id"].as_str().unwrap());
    let source = format!("cam/front front a%3D1%26b%3D2 rtspSession {source_id}");
    let reader = format!("{} x%3D%27%3B%24%28id%29%60id%60 rtspSession {reader_id}", server.ports().rtsp);
    assert_eq!([notes.wait("runOnReady", 0), notes.wait("runOnOnline", 0)], [source.as_str(); 2]);
    assert_eq!(notes.wait("runOnRead", 0), reader);
    let connections = server.api("/v3/rtspconns/list").json();
    let connection = connections["items"].as_array().unwrap().iter().find(|it| it["session"] == reader_id).unwrap();
    let connection = format!("rtspConn {}", connection["id"].as_str().unwrap());
    let wait_noted = |key| wait::until(key, 30, || notes.all(key).contains(&connection).then_some(()));
    wait_noted("runOnConnect");
    let children = [notes.wait("read", 0), notes.wait("ready", 0)];
    assert!(notes.all("runOnUnread").is_empty() && notes.all("runOnNotReady").is_empty());

    drop((player, publisher));
    wait_noted("runOnDisconnect");
    assert_eq!(notes.wait("runOnUnread", 0), reader);
    assert_eq!([notes.wait("runOnNotReady", 0), notes.wait("runOnOffline", 0)], [source.as_str(); 2]);
    children.iter().for_each(|pid| wait_exited(pid));

    let _option = Publisher::start(server.rtsp_address(), "cam/-n").unwrap();
    server.wait_log(&["runOnAvailable", "`$G1` begins with `-`"]);

    let _last = Publisher::start(server.rtsp_address(), "cam/last").unwrap();
    let child = notes.wait("ready", 1);
    assert!(server.terminate().0.success());
    assert!(notes.wait("runOnOffline", 1).starts_with("cam/last"), "a node that stops runs the end commands");
    wait_exited(&child);
}

#[test]
fn commands_follow_restart_reload_and_kill() {
    let notes = Notes::new();
    let paths = |child: &str| {
        let (again, once) = (notes.command("again .", "exit 3"), notes.command("once .", ""));
        let lasting = notes.command("lasting .", &notes.grandchild(child));
        // A shell's background job ignores SIGINT.
        let stubborn = notes.command("stubborn .", &format!("({}) &", notes.grandchild("background")));
        format!(
            "  again: {{runOnInit: {again}, runOnInitRestart: yes}}\n  once: {{runOnInit: {once}, runOnDemand: 'true'}}\n  \
             lasting: {{runOnInit: {lasting}}}\n  stubborn: {{runOnInit: {stubborn}}}\n  missing: {{runOnInit: ./missing}}\n"
        )
    };
    let server = Server::with_paths("", &paths("old"));
    server.wait_log(&["cannot start `./missing`"]);
    let (old, background) = (notes.wait("old", 0), notes.wait("background", 0));
    server.rewrite(&(server.ports().configuration("") + &paths("new")));
    let new = notes.wait("new", 0);
    wait_exited(&old);
    notes.wait("again", 1);
    assert_eq!([notes.all("once").len(), notes.all("stubborn").len()], [1, 1]);
    let commands = &server.api("/v3/hooks/list").json()["items"][0];
    assert!(commands["running"] == 3 && commands["failed"].as_u64() >= Some(2), "{commands}");
    server.process.signal(Signal::Kill);
    wait_exited(&new);
    wait_exited(&background);
}

#[test]
fn reader_waits_for_on_demand_publisher() {
    let notes = Notes::new();
    let demand = notes.command("demand $G1 $MTX_QUERY $$", &format!("exec {}", publish_file()));
    let (undemand, silent) = (notes.command("undemand $G1", ""), notes.command("silent $MTX_QUERY", ""));
    let server = Server::configured(|ports| {
        let (base, port) = (ports.configuration("readTimeout: 30s"), ports.rtsp);
        format!(
            "{base}  '~^file/(.+)$': {{runOnDemand: {demand}, runOnUnDemand: {undemand}, runOnDemandCloseAfter: 2s}}\n  \
             '~^proxy/(.+)$': {{source: 'rtsp://127.0.0.1:{port}/file/$G1?$MTX_QUERY', sourceOnDemand: yes}}\n  \
             silent: {{runOnDemand: {silent}, runOnDemandStartTimeout: 2s}}\n"
        )
    });
    let play = |path: &str| {
        let mut player = Player::start(server.rtsp_address(), &server.rtsp(path));
        player.video(20);
        player
    };
    let pid = |index| notes.wait("demand", index).strip_prefix("a n%3D1 ").unwrap().to_owned();
    let players = [play("file/a?n=1"), play("file/a?n=2")];
    assert_eq!(notes.all("demand").len(), 1);

    // A command that has finished runs again for the next reader.
    terminate(&pid(0));
    let has_finished = || server.api("/v3/hooks/list").json()["items"][0]["running"] == 0;
    let is_online = || server.path("file/a").is_some_and(|path| path["online"] == true);
    wait::until("the command to exit", 30, || (has_finished() && !is_online()).then_some(()));
    let next = play("file/a?n=1");
    wait::until("the next publisher", 30, || is_online().then_some(()));
    drop((players, next));

    let refused = http::fetch(server.hls_address(), "GET", "/silent/index.m3u8?n=3&cookieCheck=1", "", 30).unwrap();
    assert_eq!((refused.status, notes.wait("silent", 0).as_str()), (404, "n%3D3"));
    assert_eq!(notes.wait("undemand", 0), "a");
    wait_exited(&pid(1));

    play("proxy/b?n=4&m=5");
    assert!(notes.wait("demand", 2).starts_with("b n%3D4%26m%3D5 "), "a source passes the query on");
}
