//! A single reader that runs on the caller's thread and returns every frame. Experiments need this because their
//! publishers change.

use super::connection::{Connection, ReadBuffers};
use super::{CATCH_UP_MS, EndpointMeter, IDLE_MS, MAINTAIN_NS, ReaderId, ReceivedFrame};
use crate::probe::ProbeError;
use crate::probe::clock::now_ns;
use crate::probe::session::ReaderSession;
use crate::sys::Epoll;

pub(crate) struct SingleReader {
    connection: Connection,
    epoll: Epoll,
    buffers: ReadBuffers,
    meter: EndpointMeter,
    maintained_ns: u64,
}

impl SingleReader {
    pub(crate) fn new(session: ReaderSession) -> Result<Self, ProbeError> {
        let (epoll, mut meter) = (Epoll::new().map_err(ProbeError::io("create epoll"))?, EndpointMeter::new(u64::MAX));
        let mut connection = Connection::new(session, ReaderId::default(), true);
        connection.stats.frames = Some(Vec::new());
        connection.register(&epoll, 0, &mut meter);
        Ok(Self { connection, epoll, buffers: ReadBuffers::new(), meter, maintained_ns: now_ns() })
    }

    /// Waits briefly for frames. Returns `None` once the connection has ended.
    pub(crate) fn read(&mut self) -> Option<Vec<ReceivedFrame>> {
        if self.connection.stats.ended {
            return None;
        }
        let (is_behind, mut tokens) = (self.connection.catch_up(now_ns(), &mut self.meter), Vec::new());
        self.epoll.wait(&mut tokens, if is_behind { CATCH_UP_MS } else { IDLE_MS }).ok()?;
        for token in tokens {
            self.connection.read(token, &mut self.buffers, &mut self.meter);
        }
        if now_ns() > self.maintained_ns + MAINTAIN_NS {
            self.maintained_ns = now_ns();
            self.connection.maintain(self.maintained_ns);
        }
        self.connection.stats.frames.replace(Vec::new())
    }

    /// Whether the server has announced the end of the stream, as it does for a replay that is complete.
    pub(crate) const fn has_bye(&self) -> bool {
        self.connection.stats.has_bye
    }

    /// Returns how far a player would be behind live two seconds after its first frame.
    pub(crate) const fn behind_ns(&self) -> Option<u64> {
        self.connection.stats.behind_ns
    }
}
