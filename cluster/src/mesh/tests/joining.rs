//! Tests joining by nodes that have no certificate yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use weft_proto::wire::WireFrame;
use weft_proto::wire::entry::{MemberInfo, NodeId};
use weft_proto::wire::hello::ClusterId;
use weft_proto::wire::join::{JoinAccepted, JoinMessage, JoinRefusal, JoinResponse};
use weft_proto::wire::token::{Token, TokenSecret};

use super::hostile::{closed, connect};
use super::{MeshNode, authority, introduce, now, pair, until};
use crate::identity::{Authority, LeafKey, TlsIdentity, draw_token};
use crate::limits::{JOINS_PER_ADDRESS_BURST, JOINS_PER_SECOND};
use crate::mesh::tls;
use crate::mesh::{ConnectionRefusal, IncomingJoin, JoinError, JoinedCluster, Mesh, Transport as _};

struct MockJoinServer {
    asked: Arc<AtomicU64>,
    task: JoinHandle<()>,
}

impl MockJoinServer {
    fn asked(&self) -> u64 {
        self.asked.load(Ordering::Relaxed)
    }
}

impl Drop for MockJoinServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Starts a server that admits the first request with the right secret.
fn join_server(node: &mut MeshNode, authority: Authority, mut secret: Option<TokenSecret>) -> MockJoinServer {
    let (_, nothing) = mpsc::channel(1);
    let mut joins = std::mem::replace(&mut node.output.joins, nothing);
    let (id, address) = (node.id, node.mesh.address().to_string());
    let asked = Arc::new(AtomicU64::new(0));
    let count = asked.clone();
    let task = tokio::spawn(async move {
        while let Some(one) = joins.recv().await {
            count.fetch_add(1, Ordering::Relaxed);
            let IncomingJoin { ask: JoinMessage::Join(request), reply, .. } = one else { continue };
            let is_right = secret.take_if(|secret| secret.0 == request.secret).is_some();
            let answer = match authority.issue_for(request.node, &request.csr, now()) {
                Ok(certificate) if is_right => JoinResponse::Joined(JoinAccepted {
                    cluster: ClusterId([1; 16]),
                    certificate: certificate.to_vec(),
                    authority: authority.certificate().der().to_vec(),
                    members: vec![(id, address.clone())],
                }),
                Ok(_) => JoinResponse::Refused(JoinRefusal::BadToken),
                Err(_) => JoinResponse::Refused(JoinRefusal::BadRequest),
            };
            let _ = reply.send(answer);
        }
    });
    MockJoinServer { asked, task }
}

async fn join(token: &Token, node: NodeId, facts: MemberInfo) -> Result<JoinedCluster, JoinError> {
    crate::mesh::join(token, node, &LeafKey::draw()?, facts).await
}

fn facts() -> MemberInfo {
    MemberInfo { name: "c".into(), ..MemberInfo::default() }
}

fn token_of(node: &MeshNode) -> Token {
    // The first address is unreachable, like a node that is down.
    draw_token(&node.identity.authority(), vec!["127.0.0.1:1".into(), node.mesh.address().to_string()])
}

#[tokio::test]
async fn token_admits_one_node() {
    let ours = authority();
    let (mut a, b) = pair(&ours).await;
    let token = token_of(&a);
    let join_server = join_server(&mut a, ours, Some(token.secret.clone()));
    let joined = join(&token, NodeId(3), facts()).await.unwrap();
    assert_eq!((joined.leaf.node(), joined.cluster, joined.members.len()), (NodeId(3), ClusterId([1; 16]), 1));

    let identity = TlsIdentity::new(&joined.leaf, joined.authority).unwrap();
    let (c, _output) = Mesh::start(super::config(1, &identity)).unwrap();
    let mut all: std::collections::BTreeMap<_, _> = [a.peer(), b.peer()].into();
    let address = c.address().to_string();
    all.insert(NodeId(3), crate::mesh::PeerAddress { address, incarnation: 1 });
    for mesh in [&a.mesh, &b.mesh, &c] {
        mesh.set_peers(all.clone());
    }
    until("connected", || c.peers().iter().filter(|peer| peer.link.is_some() && peer.lifeline).count() == 2).await;

    let again = join(&token, NodeId(4), facts()).await;
    assert_eq!(again.unwrap_err(), JoinError::Refused(JoinRefusal::BadToken));
    assert_eq!(join_server.asked(), 2);
}

#[tokio::test]
async fn join_fails_for_wrong_or_unreachable_cluster() {
    let ours = authority();
    let (a, _b) = pair(&ours).await;
    let token = draw_token(authority().certificate(), vec![a.mesh.address().to_string()]);
    assert_eq!(join(&token, NodeId(3), facts()).await.unwrap_err(), JoinError::OtherCluster);
    let nowhere = draw_token(ours.certificate(), vec!["127.0.0.1:1".into()]);
    assert!(matches!(join(&nowhere, NodeId(3), facts()).await.unwrap_err(), JoinError::Unreachable(_)));
}

#[tokio::test]
async fn join_without_handler_is_refused() {
    let ours = authority();
    let (mut a, _b) = pair(&ours).await;
    a.output.joins.close();
    let answer = join(&token_of(&a), NodeId(3), facts()).await;
    assert_eq!(answer.unwrap_err(), JoinError::Refused(JoinRefusal::NotNow));
}

#[tokio::test]
async fn malformed_join_requests_are_refused() {
    let ours = authority();
    let (a, _b) = pair(&ours).await;
    let newcomer = || tls::newcomer(a.identity.authority().hash()).unwrap();
    let whole =
        |kind: u16, length: u32, body: &[u8]| [&[1][..], &kind.to_be_bytes(), &length.to_be_bytes(), body].concat();
    let cases = [
        b"join me, please".to_vec(),
        whole(1, 4097, &[0; 4097]),
        whole(1, u32::MAX, &[0; 5000]),
        whole(1, 10, &[0xff; 10]),
        WireFrame::write(77, &1_u8),
    ];
    for (number, bytes) in cases.into_iter().enumerate() {
        let connection = connect(&a, newcomer()).await.unwrap();
        let (mut send, _receive) = connection.open_bi().await.unwrap();
        let _ = send.write_all(&bytes).await;
        let _ = send.finish();
        assert!(closed(&connection).await.contains("malformed request"));
        assert_eq!(a.mesh.refusals()[&ConnectionRefusal::BadRequest], number as u64 + 1);
        // The client cannot open any further streams.
        assert!(connection.open_uni().await.is_err());
    }
}

#[tokio::test]
async fn join_flood_does_not_affect_members() {
    const CALL_MAX: Duration = Duration::from_secs(2);
    // The flood runs on this machine too and may saturate it for a while, so allow retries.
    let mut slowest = Duration::MAX;
    for _ in 0..3 {
        if slowest >= CALL_MAX {
            slowest = slowest.min(slowest_call_during_flood().await);
        }
    }
    assert!(slowest < CALL_MAX, "a call took {slowest:?}");
}

/// Returns the latency of a member's slowest call during a flood of a thousand join requests.
async fn slowest_call_during_flood() -> Duration {
    let ours = authority();
    let (mut a, b) = pair(&ours).await;
    let token = Token { addresses: vec![a.mesh.address().to_string()], ..token_of(&a) };
    let join_server = join_server(&mut a, ours, None);
    let b = super::traffic::echoing(b);
    let start = Instant::now();
    let crowd = futures_util::future::join_all((0..1000).map(|n| {
        let token = &token;
        async move {
            tokio::time::sleep(Duration::from_millis(n)).await;
            join(token, NodeId(100 + n), facts()).await.unwrap_err()
        }
    }));
    let calls = async {
        let mut slowest = Duration::ZERO;
        while start.elapsed() < Duration::from_millis(1500) {
            let began = Instant::now();
            super::traffic::call_many(&a, 1).await;
            slowest = slowest.max(began.elapsed());
        }
        slowest
    };
    let (errors, slowest) = tokio::join!(crowd, calls);
    // Allow two extra requests for the imprecision of the elapsed time.
    let heard_max = JOINS_PER_ADDRESS_BURST + JOINS_PER_SECOND * start.elapsed().as_secs_f64() + 2.0;
    let heard = errors.iter().filter(|error| **error == JoinError::Refused(JoinRefusal::BadToken)).count();
    assert!(heard as f64 <= heard_max, "{heard} requests handled, limit {heard_max}");
    assert_eq!(join_server.asked(), heard as u64);
    assert!(a.mesh.refusals()[&ConnectionRefusal::TooMany] > 100, "{:?}", a.mesh.refusals());
    assert!(a.is_linked_with(&b) && b.is_linked_with(&a));
    assert_eq!((a.mesh.counts().links, b.mesh.counts().links), (1, 1));
    introduce([&a, &*b]);
    slowest
}
