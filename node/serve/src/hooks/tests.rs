//! Limits and retries, with a paused clock. Real processes and endpoints are in the whole-system tests.

use std::net::TcpListener;

use weft_config::LoadSource;
use weft_media::testing::cam;

use super::*;
use crate::limits::{COMMANDS_WAITING_MAX, CONNECTION_COMMANDS_MAX, WEBHOOK_QUEUE_MAX};
use crate::session::testing::TestNode;

/// A node whose webhook never answers.
fn with_silent_webhook() -> (Arc<Hooks>, TcpListener) {
    let endpoint = TcpListener::bind("127.0.0.1:0").unwrap();
    let yaml = format!("webhooks: [{{url: 'http://{}/', secret: s}}]", endpoint.local_addr().unwrap());
    (TestNode::start(&yaml).services.hooks.clone(), endpoint)
}

fn online(hooks: &Arc<Hooks>) -> ActiveHook {
    hooks.begin(HookSubject::new(HookKind::Online, Some(cam()), HookClient::default()))
}

#[actix::test]
async fn event_fails_after_seven_attempts() {
    let (hooks, _endpoint) = with_silent_webhook();
    let _online = online(&hooks);
    tokio::time::sleep(Duration::from_secs(140)).await;
    let status = &hooks.webhook_status()[0].1;
    assert_eq!([&status["retries"], &status["failed"], &status["pending"]], [6, 1, 0], "{status}");
}

#[actix::test]
async fn connection_flood_does_not_drop_path_events() {
    let (hooks, _endpoint) = with_silent_webhook();
    let _clients: Vec<_> = (0..WEBHOOK_QUEUE_MAX).map(|_| hooks.connected(HookClient::default())).collect();
    let _online = online(&hooks);
    let status = &hooks.webhook_status()[0].1;
    assert_eq!([&status["pending"], &status["dropped"]], [WEBHOOK_QUEUE_MAX / 4 * 3 + 1, WEBHOOK_QUEUE_MAX / 4]);
}

#[actix::test]
async fn connection_flood_does_not_block_path_commands() {
    // These commands have an unclosed quote, so they hold their slots without a process.
    let node = TestNode::start("runOnConnect: a'\nrunOnConnectRestart: yes\npathDefaults: {runOnOnline: a'}");
    let hooks = &node.services.hooks;
    let connect = |id: usize| hooks.connected(HookClient { id: id.to_string(), ..HookClient::default() });
    let clients: Vec<_> = (0..CONNECTION_COMMANDS_MAX + COMMANDS_WAITING_MAX + 3).map(connect).collect();
    assert!(online(hooks).command.is_some());
    tokio::time::sleep(Duration::from_secs(1)).await;
    let status = hooks.command_status();
    assert_eq!([&status["running"], &status["dropped"]], [CONNECTION_COMMANDS_MAX, 3]);
    drop(clients);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert!(hooks.runner.is_idle());
}

#[test]
fn invalid_hooks_are_reported() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (yaml, expected) in [
        ("paths: {all_others: {runOnInit: a}}", "use `runOnDemand`"),
        ("paths: {a: {runOnDemand: a, source: 'rtsp://a/b'}}", "`sourceOnDemand`"),
        ("paths: {a: {source: 'rtsp://a$MTX_QUERY'}}", "choose the host"),
        ("runOnConnect: a | b", "sh -c"),
        ("runOnDisconnect: a 'b", "close its last quote"),
        ("webhooks: [{url: 'http://a'}]", "add a `secret`"),
        ("webhooks: [{url: a, secret: s}]", "`url` expects"),
        ("webhooks: [{url: 'http://a', secret: s, events: [ready]}]", "available, unavailable"),
    ] {
        std::fs::write(&file, yaml).unwrap();
        let problems = Config::load(&LoadSource::file(file.path())).map_or_else(|errors| errors.0, |it| it.warnings);
        assert!(problems.iter().any(|problem| problem.message.contains(expected)), "{yaml}: {problems:?}");
    }
}
