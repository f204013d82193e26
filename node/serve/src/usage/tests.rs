use proptest::prelude::*;
use tokio::time::advance;

use super::*;

const KINDS: [TrafficKind; 4] =
    [TrafficKind::Inbound, TrafficKind::Viewers, TrafficKind::Forwards, TrafficKind::Replays];

#[derive(Clone, Debug)]
enum Step {
    /// A client takes a role on a path, after connecting if it has to.
    Begin {
        client: usize,
        path: usize,
        kind: usize,
    },
    Pause(usize),
    Transfer(usize, usize),
    Leave(usize),
    /// A forward, a source or a download.
    Direct {
        path: usize,
        kind: usize,
        bytes: u64,
    },
    Wait(u64),
    Report,
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..4_usize, 0..3_usize, 0..4_usize).prop_map(|(client, path, kind)| Step::Begin { client, path, kind }),
        1 => (0..4_usize).prop_map(Step::Pause),
        6 => (0..4_usize, 1..9999_usize).prop_map(|(client, bytes)| Step::Transfer(client, bytes)),
        2 => (0..4_usize).prop_map(Step::Leave),
        2 => (0..3_usize, 0..4_usize, 1..9999_u64).prop_map(|(path, kind, bytes)| Step::Direct { path, kind, bytes }),
        3 => (1..100_u64).prop_map(Step::Wait),
        3 => Just(Step::Report),
        1 => Just(Step::Restart),
    ]
}

struct Client {
    meter: Arc<SessionMeter>,
    counters: Arc<SessionCounters>,
    path: usize,
    kind: usize,
    is_paused: bool,
}

fn name(path: usize) -> PathName {
    PathName::new(&path.to_string()).unwrap()
}

fn totals(record: &UsageRecord) -> [u64; 5] {
    [record.inbound_bytes, record.viewer_bytes, record.forward_bytes, record.replay_bytes, record.viewer_seconds as u64]
}

/// Returns what the clients have counted for each path, and what a biller makes of the records.
async fn play(steps: Vec<Step>) -> [[[u64; 5]; 3]; 2] {
    let (mut ledger, mut clients) = (Arc::<UsageLedger>::default(), BTreeMap::<usize, Client>::new());
    let (mut counted, mut billed, mut newest) = ([[0; 5]; 3], [[0; 5]; 3], [[0; 5]; 3]);
    for step in steps.into_iter().chain([Step::Restart]) {
        match step {
            Step::Begin { client, path, kind } => {
                let earlier = clients.remove(&client).map(|client| (client.meter, client.counters));
                let (meter, counters) = earlier.unwrap_or_else(|| {
                    let counters = Arc::<SessionCounters>::default();
                    // The handshake.
                    SessionCounters::add(&counters.outbound_bytes, 9);
                    counted[path][kind] += if kind == 0 { 0 } else { 9 };
                    (ledger.meter("test", counters.clone()), counters)
                });
                meter.set_activity(Some((&name(path), KINDS[kind])));
                clients.insert(client, Client { meter, counters, path, kind, is_paused: false });
            }
            Step::Pause(client) if let Some(client) = clients.get_mut(&client) => {
                client.meter.set_activity(None);
                client.is_paused = true;
            }
            Step::Transfer(client, bytes) if let Some(Client { counters, path, kind, .. }) = clients.get(&client) => {
                let (inbound, outbound) = if *kind == 0 { (bytes, 7) } else { (7, bytes) };
                SessionCounters::add(&counters.inbound_bytes, inbound);
                SessionCounters::add(&counters.outbound_bytes, outbound);
                counted[*path][*kind] += bytes as u64;
            }
            Step::Pause(_) | Step::Transfer(..) => {}
            Step::Leave(client) => drop(clients.remove(&client)),
            Step::Direct { path, kind, bytes } => {
                ledger.account(&name(path).profile(1).unwrap()).add(KINDS[kind], bytes);
                counted[path][kind] += bytes;
            }
            Step::Wait(seconds) => {
                advance(Duration::from_secs(seconds)).await;
                for client in clients.values().filter(|client| client.kind == 1 && !client.is_paused) {
                    counted[client.path][4] += seconds;
                }
            }
            Step::Report | Step::Restart => {
                let records = ledger.report();
                assert!(clients.values().all(|client| records.iter().any(|record| record.path == name(client.path))));
                for record in records {
                    let path: usize = record.path.as_str().parse().unwrap();
                    let before = std::mem::replace(&mut newest[path], totals(&record));
                    for (index, total) in newest[path].into_iter().enumerate() {
                        billed[path][index] += total.checked_sub(before[index]).expect("a total has gone back");
                    }
                }
                if matches!(step, Step::Restart) {
                    clients.clear();
                    assert!(ledger.report().is_empty() && ledger.meters.lock().is_empty());
                    (ledger, newest) = Default::default();
                }
            }
        }
    }
    [counted, billed]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The law "Counted once".
    #[test]
    fn records_add_up_to_what_clients_counted(steps in prop::collection::vec(step(), 0..80)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let [counted, billed] = runtime.block_on(play(steps));
        prop_assert_eq!(counted, billed);
    }
}

#[tokio::test(start_paused = true)]
async fn polling_viewer_counts_on_one_node_until_its_last_request() {
    let ledgers = [(); 2].map(|()| Arc::<UsageLedger>::default());
    let meters = ledgers.each_ref().map(|ledger| {
        ledger.meter("HLS", Arc::new(SessionCounters { outbound_bytes: 9.into(), ..SessionCounters::default() }))
    });
    meters.iter().for_each(|meter| meter.set_activity(Some((&name(0), TrafficKind::Viewers))));
    for _ in 0..20 {
        advance(Duration::from_secs(1)).await;
        meters.iter().for_each(|meter| meter.note_request());
        meters[1].set_counted_elsewhere(true);
    }
    advance(Duration::from_secs(30)).await;
    assert_eq!(meters[0].age(), Duration::from_secs(20));
    assert_eq!(ledgers.map(|ledger| totals(&ledger.report()[0])[4]), [20, 0]);
}

#[tokio::test(start_paused = true)]
async fn viewer_who_gets_nothing_is_not_timed() {
    let ledger = Arc::<UsageLedger>::default();
    let meter = ledger.meter("WebRTC", Arc::default());
    meter.set_activity(Some((&name(0), TrafficKind::Viewers)));
    advance(Duration::from_secs(10)).await;
    assert_eq!(totals(&ledger.report()[0]), [0; 5]);
}

#[tokio::test(start_paused = true)]
async fn only_the_longest_ended_paths_are_forgotten() {
    let ledger = UsageLedger::default();
    let _active = ledger.account(&name(0));
    for paths in [1..2, 2..ENDED_ACCOUNTS_MAX + 2] {
        paths.for_each(|path| ledger.account(&name(path)).add(TrafficKind::Inbound, 1));
        ledger.report();
        advance(Duration::from_mins(1)).await;
    }
    let accounts = ledger.accounts.lock();
    assert_eq!(accounts.len(), ENDED_ACCOUNTS_MAX + 1);
    assert!(!accounts.contains_key(&name(1)));
}
