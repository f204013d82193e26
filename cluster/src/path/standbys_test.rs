use std::time::Duration;

use super::super::core::{Event, PathSettings, ReaderRole};
use super::*;

const A: SessionId = SessionId(1);
const B: SessionId = SessionId(2);
const C: SessionId = SessionId(3);
const R: SessionId = SessionId(9);

fn at(secs: u64) -> Now {
    Now::from_micros(secs * 1_000_000)
}

fn identity() -> Identity {
    Identity { user: String::new(), address: None }
}

fn publish(id: SessionId) -> Event {
    Event::Publish { id, identity: identity(), silent_for: Duration::ZERO }
}

fn stand_by(id: SessionId, rank: u8, owned: bool) -> Event {
    Event::StandBy { id, identity: identity(), rank, owned }
}

fn view(id: SessionId) -> Event {
    Event::Subscribe { id, role: ReaderRole::Viewer, elsewhere: false }
}

/// A is active, B and C are standbys. B arrives first, but C has the better rank.
fn guarded() -> Core {
    let mut core = Core::new(PathSettings::default());
    core.handle(publish(A), at(0));
    assert_eq!(core.handle(stand_by(B, 2, true), at(0)), [Command::StandBy(B)]);
    assert_eq!(core.handle(stand_by(C, 1, true), at(0)), [Command::StandBy(C)]);
    core
}

#[test]
fn standby_of_unpublished_path_becomes_active() {
    let mut core = Core::new(PathSettings::default());
    assert_eq!(core.handle(stand_by(A, 1, true), at(0)), [Command::Accept(A)]);
    assert_eq!(core.handle(stand_by(B, 1, true), at(0)), [Command::StandBy(B)]);
}

#[test]
fn standby_of_remote_path_waits() {
    let mut core = Core::new(PathSettings::default());
    assert_eq!(core.handle(stand_by(A, 1, false), at(0)), [Command::StandBy(A)]);
    core.handle(Event::Ready(vec![A]), at(1));
    assert_eq!(core.handle(Event::Turn, at(1)), [Command::TakeOver(A)]);
}

#[test]
fn best_ready_standby_takes_over() {
    let mut core = guarded();
    core.handle(view(R), at(1));
    core.handle(Event::Ready(vec![B, C]), at(1));
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(2)), [Command::TakeOver(C)]);
    assert_eq!(core.handle(Event::PublisherGone { id: C }, at(2)), [Command::TakeOver(B)]);
    assert_eq!(core.handle(Event::PublisherGone { id: B }, at(2)), [Command::Arm(at(12))]);
}

#[test]
fn unready_standbys_keep_the_path_open() {
    let mut core = guarded();
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(2)), [], "two standbys remain");
    core.handle(Event::Ready(vec![B]), at(3));
    assert_eq!(core.handle(Event::Turn, at(3)), [Command::TakeOver(B)]);
}

#[test]
fn path_closes_with_its_last_standby() {
    let mut core = guarded();
    core.handle(Event::PublisherGone { id: A }, at(2));
    assert_eq!(core.handle(Event::PublisherGone { id: B }, at(2)), []);
    assert_eq!(core.handle(Event::PublisherGone { id: C }, at(2)), [Command::Close]);
}

#[test]
fn stalled_publisher_is_demoted_without_failback() {
    let mut core = guarded();
    core.handle(Event::Ready(vec![C]), at(1));
    assert_eq!(core.handle(Event::Stalled { id: A }, at(2)), [Command::Demote(A), Command::TakeOver(C)]);
    core.handle(Event::Ready(vec![A]), at(3));
    assert_eq!(core.handle(Event::Recovered { id: A }, at(20)), []);
    assert_eq!(core.handle(Event::Stalled { id: A }, at(20)), [], "it is not the active one");
    assert_eq!(core.handle(Event::Stalled { id: C }, at(21)), [Command::Demote(C), Command::TakeOver(A)]);
}

#[test]
fn standby_return_restores_better_publisher() {
    let mut core = guarded();
    core.handle(Event::Settings(PathSettings { standby_return: true, ..PathSettings::default() }), at(0));
    core.handle(Event::Ready(vec![B, C]), at(1));
    core.handle(Event::Stalled { id: A }, at(2));
    assert_eq!(core.handle(Event::Recovered { id: B }, at(3)), [], "it is no better than the active one");
    assert_eq!(core.handle(Event::Recovered { id: A }, at(3)), [], "it is not ready");
    core.handle(Event::Ready(vec![A, B]), at(4));
    assert_eq!(core.handle(Event::Recovered { id: A }, at(4)), [Command::Demote(C), Command::TakeOver(A)]);
}

#[test]
fn stalled_publisher_stays_without_ready_standby() {
    let mut core = guarded();
    assert_eq!(core.handle(Event::Stalled { id: A }, at(2)), [Command::HandOver]);
    assert_eq!(core.publisher(), Some(A));
}

#[test]
fn remote_takeover_demotes_publisher_and_starts_relay() {
    let mut core = Core::new(PathSettings::default());
    core.handle(publish(A), at(0));
    core.handle(view(R), at(1));
    let commands = core.handle(Event::Passed, at(2));
    assert_eq!(commands, [Command::Demote(A), Command::Arm(at(12)), Command::Demand]);
    assert_eq!(core.handle(Event::Relay { id: B }, at(2)), [Command::Accept(B)]);
    core.handle(Event::Ready(vec![A]), at(3));
    let commands = core.handle(Event::Turn, at(3));
    assert_eq!(commands, [Command::Replace(B), Command::EndRelay, Command::TakeOver(A)]);
}

#[test]
fn overridden_standby_is_demoted_not_replaced() {
    let mut core = guarded();
    core.handle(Event::Ready(vec![C]), at(1));
    core.handle(Event::PublisherGone { id: A }, at(1));
    assert_eq!(core.handle(publish(R), at(2)), [Command::Demote(C), Command::Accept(R)]);
    core.handle(Event::Ready(vec![C]), at(3));
    assert_eq!(core.handle(Event::PublisherGone { id: R }, at(3)), [Command::TakeOver(C)]);
}

#[test]
fn late_turn_changes_nothing() {
    let mut core = guarded();
    core.handle(Event::Ready(vec![B, C]), at(1));
    assert_eq!(core.handle(Event::Turn, at(1)), [], "the path already has a publisher");
    let mut core = Core::new(PathSettings::default());
    assert_eq!(core.handle(Event::Turn, at(1)), [Command::HandOver], "the standby has left");
}

#[test]
fn override_keeps_standbys_waiting() {
    let mut core = guarded();
    core.handle(Event::Ready(vec![B, C]), at(1));
    assert_eq!(core.handle(publish(R), at(1)), [Command::Replace(A), Command::Accept(R)]);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(2)), []);
    assert_eq!(core.handle(Event::PublisherGone { id: R }, at(3)), [Command::TakeOver(C)]);
}
