//! Per-endpoint results. In a cluster, each endpoint is usually one node.

use serde::Serialize;

use super::outcome::{Percentiles, ReaderTotals};
use super::report::Latency;
use crate::cli::LoadArgs;
use crate::probe::ProbeError;
use crate::probe::protocol::Url;

/// Results for the readers of one endpoint.
#[derive(Debug, Serialize)]
pub struct EndpointReport {
    /// The URL that was read.
    pub url: String,
    /// Number of readers assigned to the endpoint.
    pub readers: u32,
    /// Number of readers that connected.
    pub joined: u64,
    /// Gigabits received during the window, including packet headers.
    pub gbit: f64,
    /// Mean throughput during the window, in Gbit/s.
    pub gbit_per_second: f64,
    /// Complete video units received over the readers' lifetimes.
    pub units: u64,
    /// Units that were expected but never arrived.
    pub units_lost: u64,
    /// Lost units as a percentage of all units.
    pub loss_percent: f64,
    /// Connections that ended early.
    pub ended: u64,
    /// Timing percentiles.
    pub times_ms: Latency,
    /// Added latency over the first endpoint of the same protocol.
    pub hop: Option<HopLatency>,
}

/// The latency difference between two endpoints in one run, in milliseconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct HopLatency {
    /// The first endpoint of the same protocol, which should be the owner.
    pub after: String,
    /// Difference between the medians.
    pub p50_ms: f64,
    /// Difference between the 99th percentiles.
    pub p99_ms: f64,
}

impl EndpointReport {
    /// Builds a report for each endpoint, in command-line order.
    pub(super) fn all(
        args: &LoadArgs,
        totals: &[ReaderTotals],
        refused: &[(u16, ProbeError)],
        seconds: f64,
    ) -> Vec<Self> {
        let urls = args.endpoints();
        let one = |(at, (url, total)): (usize, (&Url, &ReaderTotals))| {
            let gbit = total.window_bytes as f64 * 8.0 / 1e9;
            let readers = args.readers_of(at);
            let outside = refused.iter().filter(|(endpoint, _)| usize::from(*endpoint) == at).count() as u64;
            Self {
                url: url.to_string(),
                readers,
                joined: u64::from(readers).saturating_sub(outside),
                gbit,
                gbit_per_second: gbit / seconds,
                units: total.units,
                units_lost: total.units_lost,
                loss_percent: total.loss_percent(),
                ended: total.ended,
                times_ms: Latency::of(total),
                hop: hop(urls, totals, at),
            }
        };
        urls.iter().zip(totals).enumerate().map(one).collect()
    }
}

/// Computes the added latency over the first endpoint of the same protocol.
fn hop(urls: &[Url], totals: &[ReaderTotals], at: usize) -> Option<HopLatency> {
    let url = urls.get(at)?;
    let first = urls.iter().position(|other| (other.scheme, other.transport) == (url.scheme, url.transport))?;
    let (Percentiles { p50, p99, .. }, here) = (totals.get(first)?.latency?, totals.get(at)?.latency?);
    (first != at).then(|| HopLatency { after: urls[first].to_string(), p50_ms: here.p50 - p50, p99_ms: here.p99 - p99 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hop_compares_with_same_protocol() {
        let urls: Vec<Url> =
            ["rtsp://a/x", "rtmp://a/x", "rtsp://b/x", "rtspu://b/x"].iter().map(|url| url.parse().unwrap()).collect();
        let total =
            |p50, p99| ReaderTotals { latency: Some(Percentiles { p50, p99, max: p99 }), ..ReaderTotals::default() };
        let totals = [total(1.0, 3.0), total(2.0, 4.0), total(1.5, 5.0), total(9.0, 9.0)];
        let hops: Vec<Option<HopLatency>> = (0..4).map(|at| hop(&urls, &totals, at)).collect();
        let expected = HopLatency { after: "rtsp://a:554/x".into(), p50_ms: 0.5, p99_ms: 2.0 };
        assert_eq!(hops, [None, None, Some(expected), None]);
    }
}
