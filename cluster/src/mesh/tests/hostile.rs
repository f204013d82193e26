//! Tests that invalid and hostile peers are refused.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn::{ClientConfig, Connection, ConnectionError, Endpoint};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};
use weft_proto::time::WallClock;
use weft_proto::wire::entry::NodeId;
use weft_proto::wire::hello::{ClusterId, ConnectionPurpose, Hello, HelloMessage};

use super::{MeshNode, authority, now, pair, until};
use crate::identity::{Authority, TlsIdentity, server_name};
use crate::mesh::tls::{self, CONTROL_PROTOCOLS, LIFELINE_PROTOCOL, ServerAuth};
use crate::mesh::{ConnectionRefusal, Transport as _};

fn identity(authority: &Authority, trusted: &Authority, node: u64, at: WallClock) -> TlsIdentity {
    let leaf = authority.issue(NodeId(node), at).unwrap();
    // An outsider can present a certificate from one CA while trusting another.
    let shown = TlsIdentity::new(&leaf, authority.certificate().clone()).unwrap();
    shown.trusting(trusted.certificate().clone())
}

fn endpoint() -> Endpoint {
    Endpoint::client(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap()
}

pub(super) async fn connect(to: &MeshNode, config: rustls::ClientConfig) -> Result<Connection, ConnectionError> {
    let config = ClientConfig::new(tls::quic_client(config).unwrap());
    endpoint().connect_with(config, to.mesh.address(), &server_name(to.id)).unwrap().await
}

async fn with_identity(to: &MeshNode, identity: &TlsIdentity) -> Result<Connection, ConnectionError> {
    connect(to, tls::client(identity, ServerAuth::Dialed, CONTROL_PROTOCOLS).unwrap()).await
}

/// Waits until the node closes a connection, and returns the reason.
pub(super) async fn closed(connection: &Connection) -> String {
    tokio::time::timeout(super::TIMEOUT, connection.closed())
        .await
        .expect("the connection should be closed")
        .to_string()
}

fn hello(node: u64) -> Hello {
    Hello {
        purpose: ConnectionPurpose::Control,
        cluster: ClusterId([1; 16]),
        node: NodeId(node),
        incarnation: 1,
        process: 4711,
        level_min: 1,
        level_max: 1,
        version: String::new(),
    }
}

async fn say(connection: &Connection, bytes: &[u8]) -> quinn::SendStream {
    let (mut send, _) = connection.open_bi().await.unwrap();
    send.write_all(bytes).await.unwrap();
    send
}

#[tokio::test]
async fn foreign_and_expired_certificates_are_refused() {
    let ours = authority();
    let other = authority();
    let (a, b) = pair(&ours).await;
    let long_ago = WallClock::from_unix_micros(now().unix_micros() - 100 * 86_400_000_000);
    for (bad, count) in [(identity(&other, &ours, 2, now()), 1), (identity(&ours, &ours, 2, long_ago), 2)] {
        // In TLS 1.3, the client completes its handshake before the server has checked its certificate.
        if let Ok(connection) = with_identity(&a, &bad).await {
            closed(&connection).await;
        }
        until("refused", || a.mesh.refusals()[&ConnectionRefusal::Certificate] == count).await;
    }
    // A client likewise refuses a foreign server.
    let stranger = MeshNode::start(&other, 3);
    let fine = identity(&ours, &ours, 2, now());
    assert!(with_identity(&stranger, &fine).await.is_err());
    assert!(a.is_linked_with(&b) && b.is_linked_with(&a));
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
}

#[tokio::test]
async fn missing_certificate_is_refused() {
    let (a, _b) = pair(&authority()).await;
    let mut config = tls::newcomer(a.identity.authority().hash()).unwrap();
    config.alpn_protocols = vec![CONTROL_PROTOCOLS[0].as_bytes().to_vec()];
    let connection = connect(&a, config).await.unwrap();
    assert!(closed(&connection).await.contains("presented no certificate"));
    assert_eq!(a.mesh.refusals()[&ConnectionRefusal::NoCertificate], 1);
    // An unknown ALPN protocol is refused too.
    let mut config = tls::newcomer(a.identity.authority().hash()).unwrap();
    config.alpn_protocols = vec![b"h3".to_vec()];
    assert!(connect(&a, config).await.is_err());
}

#[tokio::test]
async fn bad_hellos_are_refused_with_reason() {
    let ours = authority();
    let (mut a, _b) = pair(&ours).await;
    let mine = identity(&ours, &ours, 2, now());
    let cases = [
        (hello(3), "no valid certificate"),
        (Hello { cluster: ClusterId([2; 16]), ..hello(2) }, "belongs to another cluster"),
        (Hello { level_min: 5, level_max: 6, ..hello(2) }, "no common protocol level"),
        (Hello { incarnation: 0, ..hello(2) }, "second process"),
        (hello(2), "second process"),
        (Hello { purpose: ConnectionPurpose::Lifeline, ..hello(2) }, "does not speak Weft's cluster protocol"),
    ];
    for (hello, reason) in cases {
        let connection = with_identity(&a, &mine).await.unwrap();
        say(&connection, &HelloMessage::Hello(hello).encode()).await;
        let said = closed(&connection).await;
        assert!(said.contains(reason), "{said}");
    }
    for bytes in [vec![0xff; 100], [&[1, 0, 1, 0xff, 0xff, 0xff, 0xff][..], &[0; 5000]].concat()] {
        let connection = with_identity(&a, &mine).await.unwrap();
        say(&connection, &bytes).await;
        let said = closed(&connection).await;
        assert!(said.contains("does not speak Weft's cluster protocol"), "{said}");
    }
    let connection = with_identity(&a, &identity(&ours, &ours, 1, now())).await.unwrap();
    say(&connection, &HelloMessage::Hello(hello(1)).encode()).await;
    assert!(closed(&connection).await.contains("own id"));
    let notice = a.output.notices.recv().await.unwrap();
    assert!(matches!(notice, crate::mesh::MeshAlert::Twin { incarnation: 1, .. }), "{notice:?}");
    assert_eq!(a.mesh.counts().links, 1);
}

#[tokio::test]
async fn a_hello_that_never_comes_is_not_waited_for() {
    let ours = authority();
    let (a, _b) = pair(&ours).await;
    let connection = with_identity(&a, &identity(&ours, &ours, 2, now())).await.unwrap();
    let half = HelloMessage::Hello(hello(2)).encode();
    let _stream = say(&connection, &half[..20]).await;
    // Keep sending, or the connection would hit its idle timeout first.
    let alive = async {
        loop {
            tokio::time::sleep(Duration::from_millis(300)).await;
            let _ = connection.send_datagram(vec![0].into());
        }
    };
    let said = tokio::select! { said = closed(&connection) => said, () = alive => unreachable!() };
    assert!(said.contains("did not respond in time"), "{said}");
    let silent = TcpStream::connect(a.mesh.address()).await.unwrap();
    until("refused", || a.mesh.refusals()[&ConnectionRefusal::Deadline] == 2).await;
    drop(silent);
}

#[tokio::test]
async fn non_tls_bytes_are_discarded() {
    let ours = authority();
    let (a, b) = pair(&ours).await;
    let udp = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    for length in [1, 20, 100, 1200, 1400] {
        for first in [0x00, 0x40, 0xc0, 0xff] {
            let mut packet = vec![0x55; length];
            packet[0] = first;
            udp.send_to(&packet, a.mesh.address()).await.unwrap();
        }
    }
    for bytes in [&b"Good day to you, whoever you are.\r\n\r\n"[..], &[0; 5000], &[0x16, 3, 1, 0xff, 0xff]] {
        let mut tcp = TcpStream::connect(a.mesh.address()).await.unwrap();
        let _ = tcp.write_all(bytes).await;
        let _ = tcp.shutdown().await;
        let mut answer = Vec::new();
        let _ = tcp.read_to_end(&mut answer).await;
        assert!(answer.len() < 100, "expected at most a TLS alert");
    }
    until("refused", || a.mesh.refusals()[&ConnectionRefusal::Handshake] >= 3).await;
    assert!(a.is_linked_with(&b) && b.is_linked_with(&a));
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
}

#[tokio::test]
async fn lifeline_requires_connected_process() {
    let ours = authority();
    let (a, b) = pair(&ours).await;
    let dial = async |identity: &TlsIdentity, hello: Hello| {
        let config = tls::client(identity, ServerAuth::Dialed, &[LIFELINE_PROTOCOL]).unwrap();
        let tcp = TcpStream::connect(a.mesh.address()).await.unwrap();
        let name = server_name(a.id).try_into().unwrap();
        let mut stream = tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, tcp).await.unwrap();
        let _ = stream.write_all(&HelloMessage::Hello(hello).encode()).await;
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer).await;
        assert!(answer.is_empty(), "{answer:?}");
    };
    let lifeline = Hello { purpose: ConnectionPurpose::Lifeline, ..hello(2) };
    let mine = identity(&ours, &ours, 2, now());
    dial(&mine, lifeline.clone()).await;
    dial(&mine, hello(2)).await;
    dial(&mine, Hello { node: NodeId(3), ..lifeline.clone() }).await;
    dial(&identity(&authority(), &ours, 2, now()), lifeline).await;
    // The last refusal happens after the client has completed its side of the handshake.
    until("refused", || a.mesh.refusals()[&ConnectionRefusal::Certificate] == 2).await;
    let refused = [ConnectionRefusal::SecondProcess, ConnectionRefusal::BadHello, ConnectionRefusal::Certificate]
        .map(|one| a.mesh.refusals()[&one]);
    assert_eq!(refused, [1, 1, 2]);
    assert!(a.is_linked_with(&b));
}

#[tokio::test]
async fn connection_flood_does_not_block_members() {
    let ours = authority();
    let a = MeshNode::start(&ours, 1);
    let other = authority();
    let stranger = identity(&other, &ours, 2, now());
    let b = MeshNode::start(&ours, 2);
    let crowd = async {
        loop {
            let many = (0..100).map(|_| with_identity(&a, &stranger));
            futures_util::future::join_all(many).await;
        }
    };
    let members = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        a.mesh.set_peers([b.peer()].into());
        b.mesh.set_peers([a.peer()].into());
        until("connected", || a.is_linked_with(&b) && b.is_linked_with(&a)).await;
        until("refused", || a.mesh.refusals()[&ConnectionRefusal::Certificate] > 100).await;
    };
    tokio::select! { () = crowd => unreachable!(), () = members => {} }
    assert_eq!(a.mesh.counts().links, 1);
}

#[tokio::test]
async fn old_ca_is_refused_after_rotation() {
    let (old, new) = (authority(), authority());
    let (a, b) = pair(&old).await;
    let [before, after] = [&old, &new].map(|authority| authority.certificate().clone());
    // Rotate in three steps: trust both CAs, present certificates from the new one, then stop trusting the old one.
    for node in [&a, &b] {
        node.identity.trust(before.clone(), std::slice::from_ref(&after)).unwrap();
    }
    for node in [&a, &b] {
        node.identity.trust(after.clone(), std::slice::from_ref(&before)).unwrap();
        node.identity.replace(&new.issue(node.id, now()).unwrap()).unwrap();
    }
    let thief = identity(&old, &new, 2, now());
    // A node that still has an old certificate is accepted during the rotation.
    let early = with_identity(&a, &thief).await.unwrap();
    let (mut send, mut receive) = early.open_bi().await.unwrap();
    let ask = Hello { purpose: ConnectionPurpose::Acquaintance, ..hello(2) };
    send.write_all(&HelloMessage::Hello(ask).encode()).await.unwrap();
    assert_eq!(receive.read(&mut [0]).await, Ok(Some(1)));
    for node in [&a, &b] {
        node.identity.trust(after.clone(), &[]).unwrap();
    }
    if let Ok(connection) = with_identity(&a, &thief).await {
        closed(&connection).await;
    }
    until("refused", || a.mesh.refusals()[&ConnectionRefusal::Certificate] == 1).await;
    assert!(with_identity(&a, &identity(&new, &new, 2, now())).await.is_ok());
    assert!(a.is_linked_with(&b) && b.is_linked_with(&a), "existing connections are unaffected");
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
}
