use std::iter::from_fn;

use super::*;
use crate::limits::{HALF_OPEN_ADDRESS_MAX, HALF_OPEN_PORT_MAX};
use LoginStage::{Busy, Silent, Talking};

const VIEWERS: ClientPort = ClientPort { name: "viewers", number: 1, audience: PortAudience::Public };
const WEB: ClientPort = ClientPort { name: "web", number: 2, audience: PortAudience::Public };
const CALLS: ClientPort = ClientPort { name: "calls", number: 3, audience: PortAudience::Datagram };
const API: ClientPort = ClientPort { name: "API", number: 4, audience: PortAudience::Operator };
const METRICS: ClientPort = ClientPort { name: "metrics", number: 5, audience: PortAudience::Operator };

/// Leaves 118 descriptors to clients, and has shares of 8.
const SMALL_BUDGET: DescriptorBudget = DescriptorBudget { limit: 256, own: 74 };

fn host(number: u32) -> IpAddr {
    IpAddr::from(number.to_be_bytes())
}

fn small_table() -> ConnectionTable {
    ConnectionTable { budget: SMALL_BUDGET, ..ConnectionTable::default() }
}

impl ConnectionTable {
    /// Admits connections from as many addresses.
    fn flood(&mut self, port: ClientPort, count: u32, stage: LoginStage) -> Vec<u64> {
        (0..count).map(|number| self.admit(port, host(number), stage).unwrap()).collect()
    }

    /// Establishes connections until one is refused, and returns their number.
    fn fill(&mut self, port: ClientPort) -> usize {
        from_fn(|| self.admit(port, host(0), Silent).ok().map(|id| self.establish(id))).count()
    }

    fn has_dropped_any(&self, ids: &[u64]) -> bool {
        ids.iter().any(|id| self.closing.contains(id))
    }
}

#[test]
fn full_port_drops_its_oldest() {
    let mut table = ConnectionTable::default();
    let others = table.flood(VIEWERS, 100, Silent);
    let flood = table.flood(WEB, HALF_OPEN_PORT_MAX + 2, Silent);
    assert_eq!(table.closing, HashSet::from([flood[0], flood[1]]));
    assert!(table.admit(VIEWERS, host(0), Silent).is_ok());
    assert!(!table.has_dropped_any(&others));
    assert_eq!(table.refusals, BTreeMap::from([(WEB, AdmissionLimit::HalfOpen)]));
}

#[test]
fn one_address_displaces_only_itself() {
    let mut table = ConnectionTable::default();
    let others = table.flood(WEB, 10, Silent);
    let greedy = host(1000);
    for _ in 0..10_000 {
        table.admit(WEB, greedy, Silent).unwrap();
    }
    assert_eq!(table.half_open.len(), others.len() + HALF_OPEN_ADDRESS_MAX as usize);
    assert!(!table.has_dropped_any(&others));
    assert_eq!(table.refusals[&WEB], AdmissionLimit::Address(greedy));
}

#[test]
fn silent_flood_spares_logins() {
    for mut table in [ConnectionTable::default(), small_table()] {
        let logins = table.flood(WEB, 100, Silent);
        logins.iter().for_each(|&id| table.set_stage(id, Talking));
        table.flood(WEB, 10_000, Silent);
        assert!(!table.has_dropped_any(&logins));
    }
}

#[test]
fn talking_flood_spares_newcomers() {
    let mut table = ConnectionTable::default();
    let newcomers = table.flood(WEB, 100, Silent);
    table.flood(WEB, 10_000, Talking);
    assert!(!table.has_dropped_any(&newcomers));
}

#[test]
fn pending_requests_are_never_dropped() {
    let mut table = ConnectionTable::default();
    table.flood(WEB, HALF_OPEN_PORT_MAX, Busy);
    assert_eq!(table.admit(WEB, host(0), Silent), Err(AdmissionLimit::HalfOpen));
    assert!(table.closing.is_empty());
}

#[test]
fn viewers_leave_the_reserve() {
    let mut table = small_table();
    assert_eq!(table.fill(VIEWERS), 118);
    assert_eq!(table.refusals[&VIEWERS], AdmissionLimit::OpenFiles(256));
    assert_eq!(table.fill(API), 8);
    assert_eq!(table.fill(METRICS), 8);
    assert!(table.admit(CALLS, host(0), Busy).is_ok(), "it needs no descriptor");
    assert_eq!(from_fn(|| table.start_waiting(host(0)).then_some(())).count(), 8);
}

#[test]
fn api_clients_leave_the_reserve() {
    let mut table = small_table();
    assert_eq!(table.fill(API), 118 + 8);
    assert_eq!(table.fill(METRICS), 8);
}

#[test]
fn flood_gives_up_its_descriptors() {
    for flooded in [WEB, API] {
        let mut table = small_table();
        table.flood(flooded, 1000, Silent);
        assert!(table.fill(VIEWERS) >= 114, "{flooded}");
    }
}

#[test]
fn viewers_do_not_displace_the_operator() {
    let mut table = small_table();
    table.fill(VIEWERS);
    table.flood(API, 8, Silent);
    assert_eq!(table.fill(VIEWERS), 0);
    assert!(table.closing.is_empty());
}

#[test]
fn last_places_go_to_the_first_clients() {
    let mut table = small_table();
    table.flood(VIEWERS, 116, Busy);
    table.flood(VIEWERS, 2, Silent);
    assert!(table.admit(WEB, host(0), Silent).is_err());
    assert!(table.closing.is_empty());
}

#[test]
fn flood_shrinks_when_the_node_grows() {
    let mut table = small_table();
    table.flood(WEB, 118, Silent);
    table.budget.own += 50;
    table.flood(WEB, 1, Silent);
    assert_eq!(table.half_open.len(), 68);
}

#[test]
fn ports_pause_until_dropped_connections_close() {
    let mut table = small_table();
    let flood = table.flood(WEB, 118 + 8, Silent);
    assert!(table.must_pause(WEB));
    assert!(!table.must_pause(API));
    table.release(flood[0], WEB);
    assert!(!table.must_pause(WEB));

    flood[1..].iter().for_each(|&id| table.release(id, WEB));
    assert_eq!(table.descriptors(), 0);
    assert!(table.half_open.is_empty() && table.ports[&WEB].by_address.is_empty());
}

#[test]
fn connections_are_bounded() {
    let mut table = ConnectionTable::default();
    assert_eq!(table.fill(CALLS), CONNECTIONS_MAX as usize);
    assert_eq!(table.admit(WEB, host(0), Silent), Err(AdmissionLimit::Connections));
    assert!(table.admit(API, host(0), Silent).is_ok());
}

#[test]
fn waiting_clients_have_separate_limits() {
    let mut table = ConnectionTable::default();
    let mut wait =
        |address| (table.start_waiting(address) && table.admit(WEB, address, Busy).is_ok()).then_some(address);
    let mut waiting: Vec<_> = from_fn(|| wait(host(0))).collect();
    assert_eq!(waiting.len() as u32, AUTH_WAITING_ADDRESS_MAX);
    waiting.extend((1..).map_while(|number| wait(host(number))));
    assert_eq!(table.waiting(), AUTH_WAITING_NODE_MAX);
    let others = from_fn(|| table.admit(WEB, host(0), Busy).ok()).count();
    assert_eq!(others as u32, HALF_OPEN_ADDRESS_MAX);
    waiting.into_iter().for_each(|address| table.stop_waiting(address));
    assert!(table.waiting.by_address.is_empty());
}
