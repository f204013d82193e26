use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};
use weft_proto::id::PathName;

use super::LoginUse::{Control, Stream};
use super::*;

const ROUND_TRIP: Duration = Duration::from_millis(20);

fn account(ledger: &Arc<LoginLedger>, password: &str, channel: usize, purpose: LoginUse) -> LoginAccount {
    let url = format!("x://admin:{password}@recorder/{channel}").parse().unwrap();
    LoginAccount::in_ledger(ledger, &PathName::new("cam").unwrap(), &url, purpose)
}

fn channels(ledger: &Arc<LoginLedger>, purpose: LoginUse) -> Vec<LoginAccount> {
    (0..8).map(|channel| account(ledger, "typo", channel, purpose)).collect()
}

fn three_nodes() -> [Arc<LoginLedger>; 3] {
    [0, 1, 2].map(|position| {
        let ledger = LoginLedger::new();
        ledger.set_position(position);
        ledger
    })
}

fn exchange(nodes: &[Arc<LoginLedger>], repeats: bool) {
    for report in nodes.iter().flat_map(|node| node.take_reports(repeats)) {
        let report = serde_json::from_value(serde_json::json!(report)).unwrap();
        nodes.iter().for_each(|node| node.merge(&report));
    }
}

/// Retries all accounts at a host that refuses them, and returns the seconds at which it has seen a login.
async fn refused_for(minutes: u64, nodes: &[Arc<LoginLedger>], accounts: &[LoginAccount]) -> Vec<u64> {
    let start = Instant::now();
    let seen = RefCell::new(Vec::new());
    let retry = async |account: &LoginAccount| loop {
        let hold = match account.permit(false).await {
            Ok(_permit) => {
                seen.borrow_mut().push(start.elapsed().as_secs());
                sleep(ROUND_TRIP).await;
                account.refused("no".into(), false)
            }
            Err(hold) => hold,
        };
        sleep(hold.wait.min(Duration::from_secs(20))).await;
    };
    let report = async |node: &Arc<LoginLedger>| loop {
        node.has_news.notified().await;
        sleep(ROUND_TRIP).await;
        exchange(nodes, false);
    };
    let all = join(join_all(accounts.iter().map(retry)), join_all(nodes.iter().map(report)));
    let _ = timeout(Duration::from_secs(minutes * 60), all).await;
    seen.take()
}

#[tokio::test(start_paused = true)]
async fn typo_costs_four_logins_in_any_half_hour() {
    for purpose in [Stream, Control] {
        let nodes = three_nodes();
        let accounts: Vec<_> = (0..8).map(|channel| account(&nodes[channel % 3], "typo", channel, purpose)).collect();
        let seen = refused_for(180, &nodes, &accounts).await;
        assert!(seen.len() > 12 && seen.windows(5).all(|five| five[4] - five[0] > 1800), "{purpose:?}: {seen:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn moving_keeps_the_budget() {
    let nodes = three_nodes();
    let mut logins = Vec::new();
    for (dead, minutes) in [1, 9, 20].into_iter().enumerate() {
        logins.push(refused_for(minutes, &nodes[dead..], &channels(&nodes[dead], Control)).await.len());
    }
    assert_eq!(logins, [2, 2, 0]);
    let restarted = LoginLedger::new();
    exchange(&[nodes[2].clone(), restarted.clone()], true);
    assert!(account(&restarted, "typo", 0, Control).check().is_err());
    assert!(account(&restarted, "corrected", 0, Control).check().is_ok());
}

#[tokio::test(start_paused = true)]
async fn login_that_has_worked_is_retried_soon() {
    let accounts = channels(&LoginLedger::new(), Stream);
    accounts.iter().for_each(|account| drop(account.accepted()));
    assert_eq!(refused_for(30, &[], &accounts).await, [0, 2, 12, 132]);
}

#[tokio::test(start_paused = true)]
async fn running_stream_does_not_excuse_the_events() {
    let ledger = LoginLedger::new();
    let _playing = account(&ledger, "old", 0, Stream).accepted();
    let events = account(&ledger, "old", 0, Control);
    events.accepted();
    assert_eq!(refused_for(30, &[], &[events]).await.len(), 4);
}

#[tokio::test(start_paused = true)]
async fn forbidden_stream_does_not_block_the_others() {
    let nodes = three_nodes();
    let forbidden = [account(&nodes[0], "right", 0, Stream)];
    assert_eq!(refused_for(20, &nodes, &forbidden).await, [0, 10, 70]);
    let allowed = account(&nodes[1], "right", 1, Stream);
    assert!(allowed.permit(false).await.is_ok());
    let _playing = allowed.accepted();
    for _ in 0..50 {
        forbidden[0].refused("no".into(), false);
        exchange(&nodes, false);
        assert_eq!(forbidden[0].check(), Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn open_control_service_does_not_excuse_the_stream() {
    let ledger = LoginLedger::new();
    let stream = account(&ledger, "typo", 0, Stream);
    stream.refused("no".into(), false);
    account(&ledger, "typo", 0, Control).accepted();
    assert_eq!(stream.check(), Err(LoginHold { reason: "no".into(), wait: Duration::from_secs(10) }));
}

#[tokio::test(start_paused = true)]
async fn slow_stream_delays_the_others_once() {
    let accounts = channels(&LoginLedger::new(), Stream);
    let start = Instant::now();
    let permits = join_all(accounts.iter().map(|account| account.permit(false))).await;
    assert!(permits.iter().all(Result::is_ok) && start.elapsed().as_secs() == 3);
}

#[tokio::test(start_paused = true)]
async fn running_stream_does_not_excuse_a_changed_password() {
    for dropped in 1..8 {
        let nodes = three_nodes();
        let accounts: Vec<_> = (0..8).map(|channel| account(&nodes[channel % 3], "old", channel, Stream)).collect();
        let mut sessions: Vec<_> = accounts.iter().map(LoginAccount::accepted).collect();
        sleep(Duration::from_secs(60)).await;
        sessions.drain(..dropped);
        accounts[0].refused("no".into(), false);
        exchange(&nodes, false);
        let seen = refused_for(30, &nodes, &accounts[..dropped]).await;
        assert!((2..=3).contains(&seen.len()), "{dropped} streams: {seen:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn withdrawn_stream_leaves_a_login_for_the_others() {
    let accounts = channels(&LoginLedger::new(), Stream);
    drop(accounts[0].accepted());
    let playing = accounts[1].accepted();
    assert_eq!(refused_for(20, &[], &accounts[..1]).await, [0, 10, 70]);
    drop(playing);
    assert!(accounts[1].permit(false).await.is_ok());
    let _playing = accounts[1].accepted();
    assert_eq!(accounts[0].refused("no".into(), false).wait, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn one_refused_keep_alive_warns_the_other_streams() {
    let accounts = channels(&LoginLedger::new(), Stream);
    let _playing: Vec<_> = accounts.iter().map(LoginAccount::accepted).collect();
    let due = Instant::now() + Duration::from_secs(30);
    let times: Vec<_> = (0..500).map(|_| accounts[0].schedule_keep_alive(due)).collect();
    assert!(times[..64].windows(2).all(|pair| pair[1] > pair[0] + ROUND_TRIP));
    assert!(times.iter().all(|at| *at <= due + Duration::from_secs(15)));

    accounts[0].keep_alive_refused("no", 2);
    assert!(accounts[1].refuses_keep_alives());
    assert_eq!(refused_for(30, &[], &accounts).await.len(), 2);
    accounts[2].accepted();
    assert!(!accounts[1].refuses_keep_alives());
}
