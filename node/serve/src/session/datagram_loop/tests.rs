//! The loop's guarantees, with a minimal protocol and a paused clock.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep;
use weft_media::testing::session_info;

use super::*;
use crate::session::permit::{PermitRequest, Role};
use crate::session::registry::{SessionKind, StopReason};
use crate::session::testing::{PEER, TestNode};

const SECOND: Duration = Duration::from_secs(1);

/// Asks for a permit at its first datagram, then claims `cam`.
struct TestPublisher {
    flow: Flow<Self>,
    publication: Option<Publication>,
    observed: Rc<Observed>,
}

#[derive(Default)]
struct Observed {
    datagrams: Cell<u32>,
    ticks: Cell<u32>,
    is_socket_full: Cell<bool>,
    said_goodbye: Cell<bool>,
}

struct TestFlow {
    inbox: Arc<UdpInbox<()>>,
    record: Arc<SessionRecord>,
    observed: Rc<Observed>,
    task: JoinHandle<SessionEnd>,
}

impl DatagramSession for TestPublisher {
    type Tag = ();

    fn flow(&mut self) -> &mut Flow<Self> {
        &mut self.flow
    }

    fn on_datagram(&mut self, _: Datagram<()>, _: Now) -> Result<(), SessionEnd> {
        if self.observed.datagrams.replace(self.observed.datagrams.get() + 1) > 0 {
            return Ok(());
        }
        let (services, record) = (self.flow.services.clone(), self.flow.record.clone());
        let work = async move {
            let (role, path, peer, credentials) = (Role::Publisher, "cam", PEER, None);
            let request = PermitRequest {
                role,
                path,
                query: "",
                protocol: "",
                peer,
                credentials,
                id: None,
                user_agent: "",
                needs_login: false,
            };
            let permit = services.permit(request).await.unwrap();
            record.grant(&permit);
            services.fabric.publish(permit.path, session_info(), weft_media::testing::tracks()).await.unwrap()
        };
        self.flow.defer(work, |session, publication| {
            session.publication = Some(publication);
            Ok(())
        });
        Ok(())
    }

    fn flush(&mut self, _: Now) -> Result<(), SessionEnd> {
        Ok(())
    }

    fn poll_transmit(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.observed.is_socket_full.get() { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    fn publication(&mut self) -> Option<&mut Publication> {
        self.publication.as_mut()
    }

    fn reading(&mut self) -> Option<&mut Reading> {
        None
    }

    fn poll_media(&mut self, _: &Context<'_>) -> Poll<Result<(), SessionEnd>> {
        Poll::Pending
    }

    fn next_timeout(&self) -> Option<Now> {
        None
    }

    fn on_timeout(&mut self, _: Now) -> Result<(), SessionEnd> {
        Ok(())
    }

    fn check_idle(&mut self, _: Now) -> Result<(), SessionEnd> {
        self.observed.ticks.update(|ticks| ticks + 1);
        Ok(())
    }

    fn on_close(&mut self) {
        self.observed.said_goodbye.set(true);
    }
}

/// A session whose permit and claim take 2 s each, and that has just asked for the permit.
fn start() -> (TestNode, TestFlow) {
    let node = TestNode::start("writeTimeout: 5s");
    *node.backend.auth_delay.lock() = 2 * SECOND;
    *node.ownership.claim_delay.lock() = 2 * SECOND;
    let record: Arc<SessionRecord> =
        Arc::new(SessionRecord::new(&SessionKind { name: "test", protocol: "test" }, PEER, ()));
    let (inbox, observed) = (Arc::<UdpInbox<()>>::default(), Rc::<Observed>::default());
    let flow = Flow::new(node.services.clone(), record.clone(), inbox.clone());
    let session = TestPublisher { flow, publication: None, observed: observed.clone() };
    inbox.deliver((), b"hello");
    (node, TestFlow { inbox, record, observed, task: actix_rt::spawn(DatagramLoop::new(session).run()) })
}

fn is_published(node: &TestNode) -> bool {
    node.services.fabric.is_published_here(&weft_media::testing::cam())
}

#[actix::test]
async fn input_and_timer_run_during_permit_and_claim() {
    let (node, flow) = start();
    for sent in 2..=7 {
        flow.inbox.deliver((), b"check");
        sleep(SECOND / 2 + SECOND / 100).await;
        assert_eq!((flow.observed.datagrams.get(), is_published(&node)), (sent, false));
    }
    assert_eq!(flow.observed.ticks.get(), 3);
    sleep(2 * SECOND).await;
    assert!(is_published(&node));
}

#[actix::test]
async fn kick_during_claim_leaves_nothing_behind() {
    let (node, flow) = start();
    sleep(3 * SECOND).await;
    flow.record.stop(StopReason::Kicked);
    let end = tokio::time::timeout(SECOND / 100, flow.task).await.unwrap().unwrap();
    assert!(matches!(end, SessionEnd::Stopped(StopReason::Kicked)), "{end}");
    sleep(5 * SECOND).await;
    assert!(flow.observed.said_goodbye.get() && flow.inbox.is_closed() && !is_published(&node));
}

#[actix::test]
async fn revoked_permit_ends_the_session() {
    let (node, flow) = start();
    sleep(5 * SECOND).await;
    node.backend.revoker.send_replace(());
    assert!(matches!(flow.task.await.unwrap(), SessionEnd::Stopped(StopReason::Revoked)));
}

#[actix::test]
async fn full_socket_times_out() {
    let (_node, flow) = start();
    flow.observed.is_socket_full.set(true);
    let end = tokio::time::timeout(7 * SECOND, flow.task).await.unwrap().unwrap();
    assert!(matches!(end, SessionEnd::TimedOut(_)), "{end}");
}
