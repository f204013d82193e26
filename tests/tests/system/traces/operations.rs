//! Configuration changes and drains have traces of their own, and requests are linked by their `traceparent`.

use std::time::Duration;

use opentelemetry_proto::tonic::trace::v1::Span;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::{http, ports};

use super::collector::{Collector, attribute};

pub(super) const TRACEPARENT: &str = "traceparent: 00-11111111111111111111111111111111-2222222222222222-01\r\n";

fn is_linked(span: &Span) -> bool {
    span.links.iter().any(|link| link.trace_id == [0x11; 16] && link.span_id == [0x22; 8])
}

#[test]
fn linked_to_callers_at_any_log_level() {
    let _limit = Deadline::seconds(180);
    let collector = Collector::start();
    let setup =
        |name| collector.node(name, "http/protobuf").with_all_protocols().with_variable("WEFT_LOGLEVEL", "error");
    let mut cluster =
        Cluster::with_real_timers(&[setup("a").with_variable("OTEL_SERVICE_NAME", "video"), setup("b"), setup("c")]);
    let post = |route: &str, body: &str| {
        cluster.wait(route, |cluster| {
            let answer = http::send_with(
                "POST",
                cluster.nodes[0].api_address(),
                route,
                TRACEPARENT,
                body,
                Duration::from_secs(20),
            );
            answer.is_ok_and(|answer| answer.status == 200)
        });
    };
    post("/v3/config/paths/add/door", "{}");
    let change = collector.wait_where("change configuration@a", is_linked);
    assert_eq!(attribute(&change, "service.name"), "video");
    for step in ["commit", "apply configuration@a", "apply configuration@b", "apply configuration@c"] {
        collector.wait_where(&format!("change configuration > {step}"), |span| span.trace_id == change.trace_id);
    }

    for (path, header) in [("linked", TRACEPARENT), ("malformed", &TRACEPARENT.replace('1', "x"))] {
        http::fetch(cluster.nodes[1].hls_address(), "GET", &format!("/{path}/index.m3u8?cookieCheck=1"), header, 20)
            .unwrap();
        let refused = collector.wait_where("subscribe@b", |span| attribute(span, "weft.path") == path);
        assert_eq!(is_linked(&refused), path == "linked");
        assert_ne!(refused.status.unwrap().message, "");
    }

    post("/v3/config/paths/add/yard", &format!(r#"{{"source": "rtsp://me:hunter2@127.0.0.1:{}/"}}"#, ports::tcp()));
    let failure = collector.wait("path yard > pull source");
    assert_eq!(failure.status.unwrap().message, "cannot connect: connection refused");

    let _publisher = cluster.publish(0, "door");
    post("/cluster/nodes/a/drain", r#"{"deadlineSeconds": 0.1}"#);
    collector.wait_where("drain@a", is_linked);
    for step in ["drain > commit", "drain > resign", "drain > drained", "path door > unpublish@a"] {
        collector.wait(step);
    }
    cluster.nodes[0].terminate();
    let stop = collector.wait("failover from a");
    assert_eq!(stop.status.unwrap_or_default().message, "", "a clean stop is not an error");
}
