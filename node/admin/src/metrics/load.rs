//! The series of this node's load, of the viewers that it turns away, and of rebalancing.

use std::sync::atomic::{AtomicU64, Ordering};

use super::MetricSources;
use super::page::MetricsPage;

pub(super) fn write(page: &mut MetricsPage, sources: &MetricSources) {
    let MetricSources { cluster, services, pulled, .. } = sources;
    let (load, count) =
        (cluster.load_of(cluster.id()).unwrap_or_default(), |of: &AtomicU64| of.load(Ordering::Relaxed));
    let ratio = |permille: u32| f64::from(permille) / 1000.0;
    page.gauge("weft_load_egress_bytes_per_second", "Sent to viewers and other nodes.")
        .value(load.egress_bits_per_second / 8);
    page.gauge("weft_load_cpu_ratio", "Share of all cores in use.").value(ratio(load.cpu_permille));
    page.gauge("weft_load_readers", "Viewers that count towards the capacity.").value(services.fabric.viewers());
    page.gauge("weft_load_capacity_ratio", "Used share of the tightest capacity; 0 without one.")
        .value(ratio(services.capacity_permille().unwrap_or(0)));
    page.gauge("weft_load_worker_delay_seconds", "Average wait of the tasks on the slowest worker.")
        .value(services.capacity.worker_delay().as_secs_f64());
    page.counter("weft_viewers_turned_away_total", "Requests of new viewers while this node was full.").by(
        "result",
        [("redirected", count(&services.capacity.redirected)), ("refused", count(&services.capacity.refused))],
    );
    page.counter("weft_rebalance_moves_total", "Sources that this node moved as the leader, to even out the load.")
        .by("result", ["moved", "failed"].into_iter().zip(pulled.rebalanced.iter().map(count)));
}
