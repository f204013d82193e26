//! A TCP server for mocking third-party servers. It logs accesses and can be turned off and on.

use std::io;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// A mock server. Stops on drop.
#[derive(Debug)]
pub struct MockServer {
    address: SocketAddr,
    access_log: Arc<AccessLog>,
    over: Arc<AtomicBool>,
}

/// Present and past accesses, shared by the threads of all connections.
#[derive(Debug)]
pub struct AccessLog {
    accesses: Mutex<Vec<Access>>,
    on: AtomicBool,
}

/// A client's use of a path.
#[derive(Clone, Debug)]
pub struct Access {
    /// The requested path.
    pub path: String,
    /// When the access started.
    pub from: Instant,
    /// When the access ended, if it has.
    pub until: Option<Instant>,
}

/// An access that lasts until this is dropped.
#[derive(Debug)]
pub struct AccessGuard {
    access_log: Arc<AccessLog>,
    place: usize,
}

impl MockServer {
    /// Runs `serve` for each connection on its own thread.
    pub fn start(serve: impl Fn(TcpStream, &Arc<AccessLog>) -> io::Result<()> + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("bind to any port");
        let address = listener.local_addr().expect("a bound socket has an address");
        let access_log = Arc::new(AccessLog { accesses: Mutex::default(), on: AtomicBool::new(true) });
        let (over, serve) = (Arc::new(AtomicBool::new(false)), Arc::new(serve));
        let (all, ends) = (access_log.clone(), over.clone());
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                if ends.load(Ordering::Acquire) {
                    return;
                }
                let (serve, access_log, stream) = (serve.clone(), all.clone(), stream.expect("accept"));
                // A client disconnect is not a test failure.
                std::thread::spawn(move || drop(serve(stream, &access_log)));
            }
        });
        Self { address, access_log, over }
    }

    /// The listening address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// All accesses so far.
    pub fn accesses(&self) -> Vec<Access> {
        self.access_log.accesses.lock().expect("no thread panics").clone()
    }

    /// All accesses to a path.
    pub fn accesses_of(&self, path: &str) -> Vec<Access> {
        self.accesses().into_iter().filter(|access| access.path == path).collect()
    }

    /// The number of current readers of a path.
    pub fn readers(&self, path: &str) -> usize {
        self.accesses_of(path).iter().filter(|access| access.until.is_none()).count()
    }

    /// The longest time that two clients read the same path at once.
    pub fn longest_overlap(&self) -> Duration {
        self.longest_overlap_of(|_| true)
    }

    /// Like [`Self::longest_overlap`], but only where the second access started after `since`.
    pub fn longest_overlap_since(&self, since: Instant) -> Duration {
        self.longest_overlap_of(|access| access.from >= since)
    }

    fn longest_overlap_of(&self, counts: impl Fn(&Access) -> bool) -> Duration {
        let (accesses, now) = (self.accesses(), Instant::now());
        let overlap = |(at, one): (usize, &Access)| {
            let others = accesses[..at].iter().filter(|other| other.path == one.path);
            let both = |other: &Access| {
                let until = one.until.unwrap_or(now).min(other.until.unwrap_or(now));
                until.saturating_duration_since(one.from.max(other.from))
            };
            others.map(both).max().unwrap_or_default()
        };
        accesses.iter().enumerate().filter(|(_, access)| counts(access)).map(overlap).max().unwrap_or_default()
    }

    /// Drops all clients and refuses new ones.
    pub fn turn_off(&self) {
        self.access_log.on.store(false, Ordering::Release);
    }

    /// Accepts clients again.
    pub fn turn_on(&self) {
        self.access_log.on.store(true, Ordering::Release);
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.turn_off();
        self.over.store(true, Ordering::Release);
        // Wakes the thread that accepts.
        drop(TcpStream::connect(self.address));
    }
}

impl AccessLog {
    /// Whether the server is turned on.
    pub fn is_on(&self) -> bool {
        self.on.load(Ordering::Acquire)
    }

    /// Logs the start of an access.
    pub fn begin(self: &Arc<Self>, path: &str) -> AccessGuard {
        let mut accesses = self.accesses.lock().expect("no thread panics");
        accesses.push(Access { path: path.to_owned(), from: Instant::now(), until: None });
        AccessGuard { access_log: self.clone(), place: accesses.len() - 1 }
    }
}

impl AccessGuard {
    /// Whether a later access of the same path has begun.
    pub fn has_successor(&self) -> bool {
        let accesses = self.access_log.accesses.lock().expect("no thread panics");
        accesses[self.place + 1..].iter().any(|later| later.path == accesses[self.place].path)
    }
}

impl Drop for AccessGuard {
    fn drop(&mut self) {
        if let Ok(mut accesses) = self.access_log.accesses.lock() {
            accesses[self.place].until = Some(Instant::now());
        }
    }
}
