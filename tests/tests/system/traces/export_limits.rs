//! Sampling keeps whole traces, and a collector outage does not affect streaming.

use std::collections::BTreeSet;

use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::{http, ports, publisher, rtmp, wait};

use super::collector::{Collector, attribute};

#[test]
fn sampled_traces_are_flushed_on_shutdown() {
    let _limit = Deadline::seconds(120);
    let collector = Collector::start();
    let setup = collector
        .node("a", "grpc")
        .with_variable("OTEL_TRACES_SAMPLER", "parentbased_traceidratio")
        .with_variable("OTEL_TRACES_SAMPLER_ARG", "0.5")
        .with_variable("OTEL_BSP_SCHEDULE_DELAY", "30000");
    let mut cluster = Cluster::with(&[setup]);
    for number in 0..30 {
        publisher::claim(cluster.nodes[0].rtsp_address(), &format!("cam{number}")).unwrap();
    }
    cluster.nodes[0].terminate();
    wait::until(format_args!("some whole traces:\n{collector}"), 30, || {
        let spans = collector.spans();
        let paths = |name: &str| -> BTreeSet<_> {
            spans
                .iter()
                .filter(|span| span.name.split(' ').next() == Some(name))
                .map(|span| attribute(span, "weft.path"))
                .collect()
        };
        let roots = paths("path");
        ((1..30).contains(&roots.len()) && paths("publish") == roots && paths("claim") == roots).then_some(())
    });
}

#[test]
fn collector_outage_logs_once_and_recovers() {
    let _limit = Deadline::seconds(120);
    let collector = Collector::down();
    let endpoint = format!("http://user:hunter2@{}", collector.address);
    let cluster =
        Cluster::with(&[collector.node("a", "http/protobuf").with_variable("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint)]);
    let node = &cluster.nodes[0];
    // Each poll creates a span by reading a path that has no publisher.
    let make_span = || {
        drop(
            rtmp::Connection::open(node.rtmp_address(), "none", false, None)
                .map(|mut reader| reader.wait_accepted().is_ok()),
        );
    };
    let wait_for = |what: &str, condition: &dyn Fn() -> bool| {
        cluster.wait(what, |_| {
            make_span();
            condition()
        });
    };
    wait_for("the warning", &|| node.log().contains("cannot export traces"));
    let _publisher = cluster.publish(0, "cam");

    collector.refuse_next();
    collector.listen();
    wait_for("the recovery", &|| node.log().contains("traces are exported again"));
    let log = node.log();
    assert!(log.contains(&format!("cannot connect to {}", collector.address)), "{log}");
    assert!(log.matches("cannot export traces").count() == 1 && !log.contains("hunter2"), "{log}");
}

#[test]
fn rejected_spans_are_logged_and_counted() {
    let _limit = Deadline::seconds(120);
    for protocol in ["grpc", "http/protobuf"] {
        let collector = Collector::start();
        collector.reject_spans();
        let metrics = ([127, 0, 0, 1], ports::tcp()).into();
        let keys = format!("metrics: yes\nmetricsAddress: {metrics}");
        let cluster = Cluster::with(&[collector.node("a", protocol).with(&keys)]);
        let node = &cluster.nodes[0];
        cluster.wait("two rejections", |_| {
            drop(publisher::claim(node.rtsp_address(), "cam"));
            let page = http::get(metrics, "/metrics").unwrap().body;
            let dropped = page.lines().find_map(|line| line.strip_prefix("weft_spans_dropped_total "));
            dropped.unwrap().parse::<u64>().unwrap() >= 2
        });
        cluster.wait("the warning", |_| node.log().contains("over quota"));
        assert_eq!(node.log().matches("over quota").count(), 1, "{protocol}");
    }
}

#[test]
fn unsupported_variables_leave_traces_on() {
    let _limit = Deadline::seconds(120);
    for protocol in ["grpc", "http/protobuf"] {
        let collector = Collector::start();
        let setup = collector
            .node("a", protocol)
            .with_variable("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")
            .with_variable("OTEL_EXPORTER_OTLP_TIMEOUT", "0")
            .with_variable("OTEL_TRACES_SAMPLER", "xray")
            .with_variable("OTEL_RESOURCE_ATTRIBUTES", "team=video, site=New%20York%2C%20NY");
        let cluster = Cluster::with(&[setup]);
        let _publisher = cluster.publish(0, "cam");
        assert_eq!(attribute(&collector.wait("path cam"), "site"), "New York, NY");
        let log = cluster.nodes[0].log();
        assert!(log.contains("sent uncompressed") && !log.contains("cannot export"), "{log}");
    }
}
