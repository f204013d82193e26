//! Golden tests for hellos and join requests, which are sent before the peer's protocol level is known.

use super::entry::{MemberInfo, NodeId};
use super::hello::{ClusterId, ConnectionPurpose, Hello, HelloMessage};
use super::join::{JoinAccepted, JoinMessage, JoinRefusal, JoinRequest, JoinResponse, RenewalRequest};
use super::tests::{assert_golden, frame};

#[test]
fn handshakes_match_golden_bytes() {
    let hello = |purpose| Hello {
        purpose,
        cluster: ClusterId([3; 16]),
        node: NodeId(9),
        incarnation: 4,
        process: 0x0123_4567_89ab_cdef,
        level_min: 1,
        level_max: 300,
        version: "0.1.0".into(),
    };
    for (n, purpose) in [ConnectionPurpose::Control, ConnectionPurpose::Lifeline, ConnectionPurpose::Acquaintance]
        .into_iter()
        .enumerate()
    {
        let greeting = HelloMessage::Hello(hello(purpose));
        let bytes = greeting.encode();
        assert_golden(&format!("greeting-1-{n}.bin"), &bytes);
        assert_eq!(HelloMessage::decode(&frame(&bytes)), Ok(Some(greeting)));
    }
    let facts = MemberInfo { name: "c".into(), address: "c.example:8700".into(), level: 1, ..MemberInfo::default() };
    let ask = JoinMessage::Join(JoinRequest { secret: [5; 32], node: NodeId(9), csr: vec![0x30, 0x82], facts });
    let bytes = ask.encode();
    assert_golden("join-ask-1.bin", &bytes);
    assert_eq!(JoinMessage::decode(&frame(&bytes)), Ok(Some(ask)));
    let ask = JoinMessage::Renew(RenewalRequest { certificate: vec![1, 2], csr: vec![0x30, 0x82] });
    let bytes = ask.encode();
    assert_golden("join-ask-2.bin", &bytes);
    assert_eq!(JoinMessage::decode(&frame(&bytes)), Ok(Some(ask)));
    let joined = JoinAccepted {
        cluster: ClusterId([3; 16]),
        certificate: vec![1, 2],
        authority: vec![3],
        members: vec![(NodeId(7), "a.example:8700".into())],
    };
    let refusals = [
        JoinRefusal::BadToken,
        JoinRefusal::BadRequest,
        JoinRefusal::IdUsed,
        JoinRefusal::TooMany,
        JoinRefusal::Level,
        JoinRefusal::NotNow,
    ];
    let answers = refusals.map(JoinResponse::Refused).into_iter().chain([JoinResponse::Joined(joined)]);
    for (n, answer) in answers.enumerate() {
        let bytes = answer.encode();
        assert_golden(&format!("join-answer-{}-{n}.bin", answer.kind()), &bytes);
        assert_eq!(JoinResponse::decode(&frame(&bytes)), Ok(Some(answer)));
    }
    let answer = JoinResponse::Refused(JoinRefusal::NoMember);
    let bytes = answer.encode();
    assert_golden("join-answer-2-7.bin", &bytes);
    assert_eq!(JoinResponse::decode(&frame(&bytes)), Ok(Some(answer)));
}

#[test]
fn join_request_debug_hides_secret() {
    let ask = JoinRequest { secret: [77; 32], node: NodeId(9), csr: vec![], facts: MemberInfo::default() };
    assert!(!format!("{ask:?}").contains("77"));
}
