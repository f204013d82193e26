//! Password guessing is throttled, and weaker methods and replayed logins are rejected.

use std::time::{Duration, Instant};

use weft_proto::rtmp::{ClientEvent, log_in};
use weft_proto::rtsp::Method::Describe;
use weft_tests::deadline::Deadline;
use weft_tests::raw::Raw;
use weft_tests::{rtmp, rtsp};

use super::setup::{Method, PATH, Protected, assert_answer, get_from};

#[test]
fn guesses_limited_to_one_per_second() {
    let _limit = Deadline::seconds(120);
    for method in [Method::Internal, Method::Http] {
        let (node, began) = (Protected::start(method, ""), Instant::now());
        let statuses: Vec<u16> =
            (0..1000).map(|guess| node.open_page(2, &format!("user=read&pass={guess}")).0).collect();
        let [judged, throttled] = [401, 429].map(|status| statuses.iter().filter(|one| **one == status).count() as u64);
        assert!((20..=21 + began.elapsed().as_secs()).contains(&judged), "{judged} guesses were checked");
        assert_eq!((node.counted("failed"), node.counted("throttled"), judged + throttled), (judged, throttled, 1000));
        assert_answer(node.open_page(3, "user=read&pass=s3cret"), 200, "");
        let other_user = get_from(2, node.server.api_address(), "/v3/info", "Authorization: Bearer api:s3cret\r\n");
        assert_answer(other_user, 200, "");
        let log = node.server.process.log();
        let audited = log.matches(" result=refused ").count();
        assert!(log.matches("refused").count() - audited < 10, "repeated log lines are suppressed");
        let minutes_touched = began.elapsed().as_secs() / 60 + 2;
        assert!(audited as u64 <= 30 * minutes_touched, "{audited} refusals are in the audit trail");
    }
}

#[test]
fn digest_only_rejects_basic() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Internal, "rtspAuthMethods: [digest]");
    let request = rtsp::request(&Describe, &node.server.rtsp(PATH), 1, "Authorization: Basic cmVhZDpzM2NyZXQ=\r\n");
    assert_answer(Raw::connect(node.server.rtsp_address()).unwrap().ask(&request), 401, "WWW-Authenticate: Digest");
}

#[test]
fn adobe_response_is_single_use() {
    let _limit = Deadline::seconds(60);
    let node = Protected::start(Method::Internal, "");
    let publish = |login: &str| {
        let path = format!("live?{login}/cam");
        let mut connection = rtmp::Connection::open(node.server.rtmp_address(), &path, true, None).unwrap();
        match connection.next(Instant::now() + Duration::from_secs(20)).unwrap() {
            Some(ClientEvent::Begun { .. }) => Ok(()),
            Some(ClientEvent::Ended { description, .. }) => Err(description),
            other => panic!("{other:?}"),
        }
    };
    let challenge = publish("authmod=adobe&user=publish").unwrap_err();
    let response = log_in(&challenge, "publish", "s3cret", "0").unwrap();
    assert_eq!(publish(&response), Ok(()));
    assert!(publish(&response).unwrap_err().contains("reason=needauth"));
}
