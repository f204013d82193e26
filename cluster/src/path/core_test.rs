use super::*;

const A: SessionId = SessionId(1);
const B: SessionId = SessionId(2);
const R: SessionId = SessionId(9);

fn at(secs: u64) -> Now {
    Now::from_micros(secs * 1_000_000)
}

fn settings() -> PathSettings {
    PathSettings::default()
}

fn publish(id: SessionId) -> Event {
    publish_as(id, "u", Duration::ZERO)
}

fn publish_as(id: SessionId, user: &str, silent_for: Duration) -> Event {
    Event::Publish { id, identity: Identity { user: user.into(), address: None }, silent_for }
}

fn view(id: SessionId) -> Event {
    Event::Subscribe { id, role: ReaderRole::Viewer, elsewhere: false }
}

fn active() -> Core {
    let mut core = Core::new(PathSettings::default());
    assert_eq!(core.handle(publish(A), at(0)), [Command::Accept(A)]);
    core
}

#[test]
fn reader_without_publisher_is_refused() {
    let mut core = Core::new(PathSettings::default());
    let refused = Command::RefuseReader(R, ReaderRefusal::NoStream);
    assert_eq!(core.handle(view(R), at(0)), [refused, Command::Close]);
}

#[test]
fn readers_are_held_until_the_publisher_returns() {
    let mut core = active();
    assert_eq!(core.handle(view(R), at(1)), [Command::Attach(R)]);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(2)), [Command::Arm(at(12))]);
    assert_eq!(core.handle(publish(B), at(5)), [Command::Accept(B)]);
    assert_eq!(core.handle(Event::Timer, at(12)), []);
}

#[test]
fn readers_end_when_hold_expires() {
    let mut core = active();
    core.handle(view(R), at(1));
    core.handle(Event::PublisherGone { id: A }, at(2));
    assert_eq!(core.handle(Event::Timer, at(11)), [Command::Arm(at(12))]);
    assert_eq!(core.handle(Event::Timer, at(12)), [Command::EndReaders, Command::Close]);
}

#[test]
fn held_path_accepts_new_readers() {
    let mut core = active();
    core.handle(view(R), at(1));
    core.handle(Event::PublisherGone { id: A }, at(2));
    assert_eq!(core.handle(view(B), at(3)), [Command::Attach(B)]);
}

#[test]
fn unread_path_closes_with_its_publisher() {
    let mut core = active();
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(2)), [Command::Close]);
}

#[test]
fn second_publisher_replaces_the_first() {
    let mut core = active();
    assert_eq!(core.handle(publish(B), at(1)), [Command::Replace(A), Command::Accept(B)]);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(2)), []);
    assert_eq!(core.publisher(), Some(B));
}

#[test]
fn only_reconnect_replaces_without_override() {
    let settings = PathSettings { override_publisher: false, ..PathSettings::default() };
    let mut core = Core::new(settings);
    core.handle(publish(A), at(0));
    assert_eq!(core.handle(publish(B), at(1)), [Command::RefusePublisher(B)]);
    let stranger = publish_as(B, "other", Duration::from_secs(5));
    assert_eq!(core.handle(stranger, at(1)), [Command::RefusePublisher(B)]);
    let returned = publish_as(B, "u", Duration::from_secs(2));
    assert_eq!(core.handle(returned, at(1)), [Command::Replace(A), Command::Accept(B)]);
}

#[test]
fn max_readers_is_enforced() {
    let mut core = Core::new(PathSettings { max_readers: 1, ..PathSettings::default() });
    core.handle(publish(A), at(0));
    assert_eq!(core.handle(view(R), at(0)), [Command::Attach(R)]);
    let full = [Command::RefuseReader(B, ReaderRefusal::TooManyReaders)];
    assert_eq!(core.handle(view(B), at(0)), full);
    core.handle(Event::ReaderGone { id: R }, at(0));
    assert_eq!(core.handle(view(B), at(0)), [Command::Attach(B)]);
}

#[test]
fn changed_settings_apply_to_new_sessions() {
    let mut core = Core::new(PathSettings { max_readers: 2, ..PathSettings::default() });
    core.handle(publish(A), at(0));
    core.handle(view(R), at(0));
    let one = PathSettings { max_readers: 1, override_publisher: false, ..PathSettings::default() };
    assert_eq!(core.handle(Event::Settings(one), at(1)), []);
    assert_eq!(core.handle(view(B), at(1)), [Command::RefuseReader(B, ReaderRefusal::TooManyReaders)]);
    let stranger = publish_as(B, "other", Duration::ZERO);
    assert_eq!(core.handle(stranger, at(1)), [Command::RefusePublisher(B)]);
}

#[test]
fn demand_starts_and_stops_the_publisher() {
    let on_demand = OnDemand { start_timeout: Duration::from_secs(10), close_after: Duration::from_secs(5) };
    let mut core = Core::new(PathSettings { on_demand: Some(on_demand), ..PathSettings::default() });
    let wait = [Command::Wait(R), Command::Demand, Command::Arm(at(10))];
    assert_eq!(core.handle(view(R), at(0)), wait);
    assert_eq!(core.handle(publish(A), at(1)), [Command::Accept(A), Command::Attach(R)]);
    assert_eq!(core.handle(Event::ReaderGone { id: R }, at(2)), [Command::Arm(at(7))]);
    assert_eq!(core.handle(Event::Timer, at(7)), [Command::DemandGone]);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(8)), [Command::Close]);
}

#[test]
fn reader_is_refused_after_start_timeout() {
    let on_demand = OnDemand { start_timeout: Duration::from_secs(10), close_after: Duration::from_secs(5) };
    let mut core = Core::new(PathSettings { on_demand: Some(on_demand), ..PathSettings::default() });
    core.handle(view(R), at(0));
    let refused = [Command::RefuseReader(R, ReaderRefusal::NoStream), Command::DemandGone, Command::Close];
    assert_eq!(core.handle(Event::Timer, at(10)), refused);
}

#[test]
fn internal_readers_are_held_but_not_counted() {
    let internal = |id| Event::Subscribe { id, role: ReaderRole::Internal, elsewhere: false };
    let mut core = Core::new(PathSettings { max_readers: 1, ..PathSettings::default() });
    let refused = Command::RefuseReader(R, ReaderRefusal::NoStream);
    assert_eq!(core.handle(internal(R), at(0)), [refused, Command::Close]);
    core.handle(publish(A), at(0));
    assert_eq!(core.handle(internal(R), at(0)), [Command::Attach(R)]);
    assert_eq!(core.handle(view(B), at(0)), [Command::Attach(B)]);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(1)), [Command::Arm(at(11))]);
    assert_eq!(core.handle(Event::ReaderGone { id: B }, at(2)), []);
    assert_eq!(core.handle(Event::Timer, at(11)), [Command::EndReaders, Command::Close]);
}

#[test]
fn internal_reader_does_not_prolong_demand() {
    let on_demand = OnDemand { start_timeout: Duration::from_secs(10), close_after: Duration::from_secs(5) };
    let mut core = Core::new(PathSettings { on_demand: Some(on_demand), ..PathSettings::default() });
    core.handle(view(R), at(0));
    core.handle(publish(A), at(1));
    core.handle(Event::Subscribe { id: B, role: ReaderRole::Internal, elsewhere: false }, at(1));
    assert_eq!(core.handle(Event::ReaderGone { id: R }, at(2)), [Command::Arm(at(7))]);
    assert_eq!(core.handle(Event::ReaderGone { id: B }, at(3)), []);
    assert_eq!(core.handle(Event::Timer, at(7)), [Command::DemandGone]);
}

#[test]
fn internal_readers_alone_are_held_briefly() {
    let muxer = Event::Subscribe { id: B, role: ReaderRole::Internal, elsewhere: false };
    let mut core = on_demand();
    core.handle(view(R), at(0));
    core.handle(publish(A), at(0));
    core.handle(muxer.clone(), at(0));
    core.handle(Event::ReaderGone { id: R }, at(1));
    assert_eq!(core.handle(Event::Timer, at(6)), [Command::DemandGone]);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(6)).last(), Some(&Command::Arm(at(8))));
    let mut late = core.clone();
    assert_eq!(core.handle(Event::Timer, at(8)), [Command::EndReaders, Command::Close]);
    // A viewer that arrives during the hold renews the demand and gets the full start timeout.
    assert_eq!(late.handle(view(R), at(7)), [Command::Attach(R), Command::Demand, Command::Arm(at(17))]);
    // The same applies when the path has moved to another node's publisher.
    let mut core = active();
    core.handle(muxer, at(0));
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(1)), [Command::Arm(at(11))]);
    assert_eq!(core.handle(Event::Elsewhere, at(2)), [Command::Arm(at(4))]);
    assert_eq!(core.handle(Event::Elsewhere, at(3)), [], "the hold is not extended");
    let comes = Event::Subscribe { id: R, role: ReaderRole::Viewer, elsewhere: true };
    assert_eq!(core.handle(comes, at(3)), [Command::Attach(R), Command::Demand, Command::Arm(at(6))]);
}

fn on_demand() -> Core {
    let on_demand = OnDemand { start_timeout: Duration::from_secs(10), close_after: Duration::from_secs(5) };
    Core::new(PathSettings { on_demand: Some(on_demand), ..PathSettings::default() })
}

#[test]
fn inherited_source_stops_without_readers() {
    let mut core = on_demand();
    assert_eq!(core.handle(Event::Pulled, at(0)), [Command::Arm(at(5))]);
    assert_eq!(core.handle(publish(A), at(1)), [Command::Accept(A), Command::Arm(at(6))]);
    assert_eq!(core.handle(Event::Timer, at(6)), [Command::DemandGone]);
    let mut core = on_demand();
    core.handle(Event::Pulled, at(0));
    assert_eq!(core.handle(view(R), at(1)), [Command::Wait(R), Command::Arm(at(11))]);
    assert_eq!(core.handle(publish(A), at(2)), [Command::Accept(A), Command::Attach(R)]);
}

#[test]
fn demand_survives_switch_from_relay_to_source() {
    let mut core = on_demand();
    core.handle(view(R), at(0));
    core.handle(Event::Relay { id: A }, at(0));
    core.handle(Event::Pulled, at(1));
    assert_eq!(core.handle(publish(B), at(1)), [Command::Replace(A), Command::EndRelay, Command::Accept(B)]);
    assert_eq!(core.handle(Event::ReaderGone { id: R }, at(2)), [Command::Arm(at(7))]);
    assert_eq!(core.handle(Event::Timer, at(7)), [Command::DemandGone]);
}

#[test]
fn owner_change_requests_the_relay_again() {
    let mut core = on_demand();
    core.handle(view(R), at(0));
    // The owner changes twice. The relay may have found no owner in between and ended silently.
    assert_eq!(core.handle(Event::Elsewhere, at(1)), [Command::Demand]);
    assert_eq!(core.handle(Event::Elsewhere, at(2)), [Command::Demand]);
}

#[test]
fn held_readers_renew_demand_after_relay_ends() {
    let mut core = on_demand();
    core.handle(view(R), at(0));
    core.handle(Event::Relay { id: A }, at(0));
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(1)), [Command::Arm(at(11)), Command::Demand]);
}

#[test]
fn rebuilt_core_resumes_previous_state() {
    let active = LocalStandby { id: A, identity: Identity { user: "u".into(), address: None }, rank: 0 };
    let (mut core, commands) =
        Core::rebuild(settings(), Some(active), Standbys::new(), false, [(R, ReaderRole::Viewer)], at(5));
    assert_eq!(commands, []);
    assert_eq!(core.handle(Event::PublisherGone { id: A }, at(6)), [Command::Arm(at(16))]);
    let (_, commands) = Core::rebuild(settings(), None, Standbys::new(), false, [(R, ReaderRole::Viewer)], at(5));
    assert_eq!(commands, [Command::Arm(at(15))]);
}
