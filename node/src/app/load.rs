//! Measures this node's load once a second, and reports it to the protocol servers and to the other nodes.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use weft_base::sys::usage::ProcessUsage;
use weft_cluster::membership::{Cluster, LOAD_INTERVAL};
use weft_cluster::task::spawn_local;
use weft_config::Config;
use weft_config::section::viewer_urls;
use weft_proto::wire::load::{LoadReport, PathFilter, ViewerPort};
use weft_serve::io::worker::WorkerPool;
use weft_serve::session::Services;

use super::api::NodeApi;

/// Rates are averaged over this many intervals, because keyframes and segments come in bursts.
const WINDOW_INTERVALS: usize = 5;

/// Turns readings into rates. Performs no I/O.
#[derive(Default)]
struct LoadWindow(VecDeque<LoadReading>);

#[derive(Clone, Copy)]
struct LoadReading {
    at: Instant,
    /// Bits sent since the previous reading.
    bits: u64,
    /// CPU time since the process started.
    cpu_seconds: f64,
}

impl LoadWindow {
    /// Adds a reading, and returns the bitrate and the number of cores in use.
    fn add(&mut self, reading: LoadReading) -> (f64, f64) {
        if self.0.len() > WINDOW_INTERVALS {
            self.0.pop_front();
        }
        self.0.push_back(reading);
        let first = self.0[0];
        let seconds = (reading.at - first.at).max(LOAD_INTERVAL).as_secs_f64();
        let bits: u64 = self.0.iter().skip(1).map(|reading| reading.bits).sum();
        (bits as f64 / seconds, (reading.cpu_seconds - first.cpu_seconds) / seconds)
    }
}

/// Starts measuring on this thread and on the workers.
pub(super) fn start(services: Arc<Services>, cluster: Cluster, api: Arc<NodeApi>, pool: &WorkerPool) {
    pool.run(vec![services.clone(); pool.len()], |worker, services| drop(spawn_local(services.measure_worker(worker))));
    services.capacity.set_cluster(&cluster);
    let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    spawn_local(async move {
        let mut window = LoadWindow::default();
        loop {
            let traffic = services.fabric.take_traffic();
            let bits = traffic.reader_bytes * 8 + traffic.relay_bits_per_second * LOAD_INTERVAL.as_secs();
            let cpu_seconds = ProcessUsage::read().map(|usage| usage.cpu_seconds);
            // A failed reading must not look like a jump afterwards.
            let cpu_seconds = cpu_seconds.or(window.0.back().map(|last| last.cpu_seconds)).unwrap_or(0.0);
            let (egress, cores_used) = window.add(LoadReading { at: Instant::now(), bits, cpu_seconds });
            let (egress_bits_per_second, cpu_permille) = (egress as u64, (cores_used / cores * 1000.0) as u32);
            services.capacity.set_measured(egress_bits_per_second, cpu_permille);
            let report = LoadReport {
                egress_bits_per_second,
                cpu_permille,
                readers: count(services.fabric.viewers()),
                publishers: count(traffic.publishers),
                readers_max: services.config.load().balance.readers_max,
                capacity_permille: services.capacity_permille(),
                is_draining: api.has_begun_drain(),
                ports: viewer_ports(&services.config.load()),
                relayed: PathFilter::of(&traffic.relayed),
            };
            cluster.report_load(report).await;
            tokio::time::sleep(LOAD_INTERVAL).await;
        }
    });
}

fn viewer_ports(config: &Config) -> Vec<ViewerPort> {
    let listeners = config.listeners();
    let ports = viewer_urls().filter_map(|url| {
        let listener = listeners.iter().find(|listener| listener.key == url.key && listener.address.port != 0)?;
        Some(ViewerPort { name: url.name.to_owned(), port: listener.address.port, is_encrypted: listener.is_encrypted })
    });
    ports.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bursts_are_averaged() {
        let (mut window, start) = (LoadWindow::default(), Instant::now());
        let rates: Vec<_> = (0..=10)
            .map(|second| {
                let (at, bits) = (start + LOAD_INTERVAL * second, if second == 5 { 5000 } else { 0 });
                window.add(LoadReading { at, bits, cpu_seconds: 7.0 + f64::from(second) / 2.0 })
            })
            .collect();
        assert_eq!([rates[0], rates[5], rates[9], rates[10]], [(0.0, 0.0), (1000.0, 0.5), (1000.0, 0.5), (0.0, 0.5)]);
    }
}
