//! Measures an idle cluster of five voters and many edges. `WEFT_EDGES` and `WEFT_SECONDS` set the size and the time,
//! and `WEFT_METERED=1` makes the lines metered.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::{http, ports};

use super::edges::edge_token;

const VOTERS: usize = 5;

/// One scrape of a node's metrics.
struct Scrape {
    at: Instant,
    text: String,
}

impl Scrape {
    fn of(address: SocketAddr) -> Self {
        let answer = http::fetch(address, "GET", "/metrics", "", 20).expect("the metrics");
        Self { at: Instant::now(), text: answer.text() }
    }

    /// Sums all series of a metric, which must exist.
    fn sum(&self, metric: &str) -> f64 {
        let lines = self.text.lines().filter(|line| line.split(['{', ' ']).next() == Some(metric));
        let values = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap());
        values.reduce(|sum, value| sum + value).unwrap_or_else(|| panic!("no {metric} in\n{}", self.text))
    }
}

fn setting(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |value| value.parse().expect("a number"))
}

/// Prints the median and the maximum of each figure over some nodes.
fn print_row(role: &str, scrapes: &[&(Scrape, Scrape)]) {
    let spread = |figure: &dyn Fn(&Scrape, &Scrape) -> f64| {
        let mut all: Vec<f64> = scrapes.iter().map(|(before, after)| figure(before, after)).collect();
        all.sort_by(f64::total_cmp);
        format!("{:.1} / {:.1}", all[all.len() / 2], all[all.len() - 1])
    };
    let growth = |metric| spread(&|before, after| after.sum(metric) - before.sum(metric));
    let rate = |metric, scale: f64| {
        spread(&|before, after| (after.sum(metric) - before.sum(metric)) * scale / (after.at - before.at).as_secs_f64())
    };
    let columns = [
        rate("process_cpu_seconds_total", 100.0),
        rate("weft_mesh_sent_bytes_total", 0.008),
        rate("weft_mesh_received_bytes_total", 0.008),
        spread(&|_, after| after.sum("process_resident_memory_bytes") / 1e6),
        growth("weft_false_alarms_total"),
        growth("weft_cluster_pauses_total"),
    ];
    print_figure(&format!("| {role} | {} |", columns.join(" | ")));
}

#[test]
#[ignore = "takes five minutes and needs an idle machine"]
fn idle_cost_per_node() {
    let (edges, seconds) = (setting("WEFT_EDGES", 45) as usize, setting("WEFT_SECONDS", 300));
    let is_metered = setting("WEFT_METERED", 0) == 1;
    let _limit = Deadline::seconds(seconds + 600);
    let metrics: Vec<SocketAddr> = (0..VOTERS + edges).map(|_| ([127, 0, 0, 1], ports::tcp()).into()).collect();
    let setup = |n: usize| {
        let keys = format!("metrics: yes\nmetricsAddress: {}", metrics[n]);
        Setup::new(&format!("n{n}")).with(&keys).with_variable("WEFT_LOGLEVEL", "info")
    };
    let mut cluster = Cluster::with_real_timers(&(0..VOTERS).map(setup).collect::<Vec<_>>());
    for n in VOTERS..metrics.len() {
        let (token, edge) =
            (edge_token(&cluster), cluster.add(&setup(n).in_cluster(&format!("metered: {is_metered}"))));
        cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
        cluster.wait("the edge to be ready", |cluster| cluster.nodes[edge].ready() == Some(200));
    }
    cluster.wait_formed();

    let (leader, incarnations) = (cluster.leader(), cluster.incarnations());
    let before: Vec<Scrape> = metrics.iter().copied().map(Scrape::of).collect();
    std::thread::sleep(Duration::from_secs(seconds));
    let scrapes: Vec<(Scrape, Scrape)> = before.into_iter().zip(metrics.iter().copied().map(Scrape::of)).collect();

    print_figure(
        "| Median / maximum | CPU, % of a core | Sent, kbit/s | Received, kbit/s | Memory, MB | False alarms | Pauses |",
    );
    print_row("Leader", &[&scrapes[leader]]);
    print_row("Other voters", &(0..VOTERS).filter(|n| *n != leader).map(|n| &scrapes[n]).collect::<Vec<_>>());
    print_row("Edges", &scrapes[VOTERS..].iter().collect::<Vec<_>>());
    let elections = scrapes[leader].1.sum("weft_raft_term") - scrapes[leader].0.sum("weft_raft_term");
    print_figure(&format!("{edges} edges for {seconds} s: {elections} elections"));
    assert_eq!(cluster.incarnations(), incarnations, "a running node was declared down");
}
