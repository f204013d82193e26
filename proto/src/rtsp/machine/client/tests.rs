//! Tests of the client with canned responses.

use super::*;

fn ok(request: &Request) -> Response {
    Response::new(StatusCode::OK).with("CSeq", request.headers.get("CSeq").unwrap())
}

fn unauthorized(request: &Request, challenge: &str) -> Response {
    Response { status: StatusCode::UNAUTHORIZED, ..ok(request) }.with("WWW-Authenticate", challenge)
}

#[test]
fn uses_session_and_content_base() {
    let mut client = ClientMachine::new("rtsp://h/cam", "c");
    let describe = client.describe();
    assert_eq!((describe.uri.as_str(), describe.headers.get("CSeq")), ("rtsp://h/cam", Some("1")));
    client.response(ok(&describe).with("Content-Base", "rtsp://h/cam?a=b/"));
    let setup = client.setup("trackID=0", &Transport::default());
    assert_eq!(setup.uri, "rtsp://h/cam?a=b/trackID=0");
    client.response(ok(&setup).with("Session", "abc; timeout=30"));
    assert_eq!((client.session_id(), client.session_timeout().as_secs()), (Some("abc"), 30));
    assert_eq!(client.setup("rtsp://h/x/1", &Transport::default()).uri, "rtsp://h/x/1");
    assert_eq!(client.play().headers.get("Session"), Some("abc"));
}

#[test]
fn a_challenge_is_answered_once() {
    let mut client = ClientMachine::new("rtsp://joe:pw@h/cam", "c");
    let first = client.options();
    assert_eq!(first.headers.get("Authorization"), None);
    let challenge = "Digest realm=\"x\", nonce=\"1\"";
    let ClientEvent::Retry(second) = client.response(unauthorized(&first, challenge)) else { panic!() };
    assert!(second.headers.get("Authorization").unwrap().starts_with("Digest username=\"joe\""));
    assert_eq!(second.headers.get("CSeq"), Some("2"));
    let refused = client.response(unauthorized(&second, challenge));
    assert!(matches!(refused, ClientEvent::Done(Method::Options, r) if r.status == StatusCode::UNAUTHORIZED));
}

#[test]
fn gives_up_on_repeated_stale_nonces() {
    let mut client = ClientMachine::new("rtsp://joe:pw@h/cam", "c");
    let mut request = client.options();
    for nonce in 0.. {
        assert!(nonce < 10, "too many retries");
        let challenge = format!("Digest realm=\"x\", nonce=\"{nonce}\", stale=true");
        match client.response(unauthorized(&request, &challenge)) {
            ClientEvent::Retry(again) => request = again,
            _ => break,
        }
    }
}

#[test]
fn unsolicited_responses_are_stray() {
    let mut client = ClientMachine::new("rtsp://h/cam", "c");
    assert_eq!(client.response(Response::new(StatusCode::OK)), ClientEvent::Stray);
    let request = client.options();
    assert_eq!(client.response(Response::new(StatusCode::OK).with("CSeq", "99")), ClientEvent::Stray);
    assert!(matches!(client.response(ok(&request)), ClientEvent::Done(Method::Options, _)));
}

#[test]
fn every_request_has_user_agent() {
    let mut client = ClientMachine::new("rtsp://joe:pw@h/cam", "c").with_agent("x/1");
    let first = client.options();
    let ClientEvent::Retry(second) = client.response(unauthorized(&first, "Basic realm=\"x\"")) else { panic!() };
    for request in [first, second, client.describe(), client.teardown()] {
        assert_eq!(request.headers.get_all("User-Agent").collect::<Vec<_>>(), ["x/1"]);
    }
}

#[test]
fn keeps_first_session_and_timeout() {
    let mut client = ClientMachine::new("rtsp://h/cam", "c");
    let mut learn = |ask: fn(&mut ClientMachine) -> Request, session: &str| {
        let request = ask(&mut client);
        client.response(ok(&request).with("Session", session));
        (client.session_id().map(str::to_owned), client.session_timeout().as_secs())
    };
    let known = |id: &str, timeout| (Some(id.to_owned()), timeout);
    assert_eq!(learn(ClientMachine::describe, "early"), known("early", 60));
    assert_eq!(learn(|client| client.setup("1", &Transport::default()), "a ; Timeout = 20"), known("a", 20));
    assert_eq!(learn(|client| client.setup("2", &Transport::default()), "b"), known("a", 20));
    assert_eq!(learn(ClientMachine::play, "a"), known("a", 20));
    assert_eq!(learn(ClientMachine::keep_alive, ""), known("a", 20));
    assert_eq!(learn(ClientMachine::keep_alive, "a;timeout=0"), known("a", 20));
}

#[test]
fn renews_nonces_but_limits_retries() {
    let mut client = ClientMachine::new("rtsp://joe:pw@h/cam", "c");
    let challenge = |nonce: u32, stale: &str| format!("Digest realm=\"x\", nonce=\"{nonce}\"{stale}");
    for nonce in 0..50 {
        let request = if nonce == 0 { client.describe() } else { client.keep_alive() };
        let ClientEvent::Retry(again) = client.response(unauthorized(&request, &challenge(nonce, ""))) else {
            panic!("gave up at nonce {nonce}")
        };
        assert!(again.headers.get("Authorization").unwrap().contains(&format!("nonce=\"{nonce}\"")));
        assert!(matches!(client.response(ok(&again)), ClientEvent::Done(..)));
    }
    for stale in ["", ", stale=true"] {
        let (mut request, mut tries) = (client.keep_alive(), 0);
        while let ClientEvent::Retry(again) = client.response(unauthorized(&request, &challenge(100 + tries, stale))) {
            (request, tries) = (again, tries + 1);
        }
        assert!(tries <= 3, "{tries} retries could trigger a camera's lockout");
    }
}

#[test]
fn wrong_password_is_sent_once_despite_new_nonces() {
    let mut client = ClientMachine::new("rtsp://joe:pw@h/cam", "c");
    let refusal =
        |request: &Request, nonce: u32| unauthorized(request, &format!("Digest realm=\"x\", nonce=\"{nonce}\""));
    let first = client.describe();
    let ClientEvent::Retry(second) = client.response(refusal(&first, 1)) else { panic!() };
    assert!(matches!(client.response(refusal(&second, 2)), ClientEvent::Done(..)));
    client.forget_login();
    assert_eq!(client.keep_alive().headers.get("Authorization"), None);
}
