//! The Prometheus metrics endpoint.

mod failures;
mod latency;
mod mediamtx_series;
mod prometheus_server;
mod scrape_access;

use std::net::SocketAddr;

use weft_tests::{http, ports, wait};

/// Returns a free address and the configuration that serves metrics on it.
fn free_address() -> (SocketAddr, String) {
    let address = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    (address, format!("metrics: yes\nmetricsAddress: {address}\n"))
}

fn scrape(address: SocketAddr, query: &str) -> String {
    let ask = || http::get(address, &format!("/metrics{query}")).ok().filter(|answer| answer.status == 200);
    wait::until("a page of metrics", 30, ask).body
}

/// Parses a page into series (with labels) and their values.
fn series(page: &str) -> impl Iterator<Item = (&str, f64)> {
    let lines = page.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
    lines.map(|(series, value)| (series, value.parse().expect("a number")))
}

/// Waits until a series with this prefix is above zero.
fn wait_positive(address: SocketAddr, start: &str) {
    wait::until(start, 60, || {
        series(&scrape(address, "")).any(|(series, value)| series.starts_with(start) && value > 0.0).then_some(())
    });
}

/// Whether the series is specific to Weft, with no MediaMTX equivalent.
fn is_own(name: &str) -> bool {
    name.starts_with("weft_") || name.starts_with("process_")
}
