//! A reader for Media over QUIC, of broadcasts with a hang catalog and CMAF tracks.
//!
//! The libraries need tokio, so connections run on threads of their own (`subscriber`). They note when each fragment
//! arrives, and queue it for the reader thread that measures it (`reader`).

mod reader;
mod subscriber;

use std::io::ErrorKind;
use std::net::ToSocketAddrs as _;
use std::num::NonZero;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use tokio::runtime::{Builder, LocalOptions};
use tokio::sync::{mpsc, oneshot};
use weft_cluster::task::spawn_local;

pub use self::reader::MoqReader;
use self::subscriber::MoqSubscriber;
use super::ProbeError;
use super::clock::now_ns;
use super::session::{MediaTransport, ReaderSession};
use super::url::Url;

/// One for each core, so that `--scenario capacity` finds the tool's cores busy if these threads are the limit.
static THREADS: LazyLock<Vec<mpsc::UnboundedSender<MoqSubscriber>>> =
    LazyLock::new(|| (0..thread::available_parallelism().map_or(1, NonZero::get)).map(|_| start_thread()).collect());

static NEXT_THREAD: AtomicUsize = AtomicUsize::new(0);

/// Starts reading the broadcast at `url`. The server has accepted the reader when it sends the catalog.
pub fn play(url: &Url) -> Result<ReaderSession, ProbeError> {
    let peer = url.authority.to_socket_addrs().and_then(|mut found| found.next().ok_or(ErrorKind::NotFound.into()));
    let peer = peer.map_err(|source| ProbeError::Connect { addr: url.authority.clone(), source })?;
    let thread = &THREADS[NEXT_THREAD.fetch_add(1, Ordering::Relaxed) % THREADS.len()];
    let (outcome, joined) = oneshot::channel();
    let requested_ns = now_ns();
    // If the thread has ended, this drops `outcome`, which is reported below.
    let _ = thread.send(MoqSubscriber { url: url.clone(), peer, outcome });
    let ended = |_| ProbeError::Session { peer, what: "the thread for MoQ has ended".into() };
    let media = MediaTransport::Moq(joined.blocking_recv().map_err(ended)??);
    Ok(ReaderSession { requested_ns, joined_ns: now_ns(), control: None, keepalive: None, media })
}

fn start_thread() -> mpsc::UnboundedSender<MoqSubscriber> {
    let (sender, mut subscribers) = mpsc::unbounded_channel::<MoqSubscriber>();
    thread::spawn(move || {
        let Ok(runtime) = Builder::new_current_thread().enable_all().build_local(LocalOptions::default()) else {
            return;
        };
        runtime.block_on(async {
            while let Some(subscriber) = subscribers.recv().await {
                spawn_local(subscriber.run());
            }
        });
    });
    sender
}
