//! A thread that writes lines, so that a slow terminal or disk never holds up a worker.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant, SystemTime};

use crate::clock::rfc3339_millis;

/// Where lines go.
pub(super) enum LogSink {
    /// Standard output.
    Stdout,
    /// A file, at its end.
    File(LogFile),
    /// For tests.
    #[cfg(test)]
    Memory(Arc<parking_lot::Mutex<Vec<u8>>>),
}

/// A file that is opened anew when somebody has moved it away, as logrotate does.
pub(super) struct LogFile {
    path: PathBuf,
    file: File,
    looked_at: Instant,
}

impl LogFile {
    /// Opens it at its end, and makes it if it is not there.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).open(path)?;
        Ok(Self { path: path.to_owned(), file, looked_at: Instant::now() })
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.looked_at.elapsed() >= MOVED_EVERY {
            self.looked_at = Instant::now();
            // Where no other can be opened, the old one is better than none.
            if self.is_moved()
                && let Ok(new) = Self::open(&self.path)
            {
                *self = new;
            }
        }
        self.file.write_all(line)
    }

    fn is_moved(&self) -> bool {
        let known = self.file.metadata();
        known.is_ok_and(|known| {
            !std::fs::metadata(&self.path).is_ok_and(|there| crate::sys::fs::is_same_file(&known, &there))
        })
    }
}

enum LogCommand {
    Line(String),
    /// Answered once everything before it is written.
    Flush(SyncSender<()>),
}

/// Hands lines over; cheap to clone.
#[derive(Clone)]
pub(super) struct LogWriter {
    queue: SyncSender<LogCommand>,
    lost: Arc<AtomicU64>,
}

impl LogWriter {
    /// Starts the thread.
    pub(super) fn start(sinks: Vec<LogSink>) -> io::Result<Self> {
        let (queue, messages) = sync_channel(LINES_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        let count = lost.clone();
        std::thread::Builder::new().name("log".into()).spawn(move || write_all(&messages, sinks, &count))?;
        Ok(Self { queue, lost })
    }

    /// Queues a line; when the queue is full it is lost, and counted.
    pub(super) fn send(&self, line: String) {
        if self.queue.try_send(LogCommand::Line(line)).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until what was sent is written, or [`FLUSH_MAX`] is over.
    pub(super) fn flush(&self) {
        let (done, wait) = sync_channel(1);
        let mut message = LogCommand::Flush(done);
        for _ in 0..10 {
            match self.queue.try_send(message) {
                Ok(()) => {
                    let _ = wait.recv_timeout(FLUSH_MAX);
                    return;
                }
                Err(TrySendError::Full(back)) => message = back,
                Err(TrySendError::Disconnected(_)) => return,
            }
            std::thread::sleep(FLUSH_MAX / 10);
        }
    }
}

fn write_all(messages: &Receiver<LogCommand>, mut sinks: Vec<LogSink>, lost: &AtomicU64) {
    while let Ok(message) = messages.recv() {
        match message {
            LogCommand::Line(line) => write(&mut sinks, &line),
            LogCommand::Flush(done) => {
                let _ = done.try_send(());
            }
        }
        let count = lost.swap(0, Ordering::Relaxed);
        if count > 0 {
            let time = rfc3339_millis(SystemTime::now());
            write(&mut sinks, &format!("{time} WAR {count} log lines were lost: the destination is too slow\n"));
        }
    }
}

/// A destination that fails loses the line: there is nowhere left to say so.
fn write(sinks: &mut [LogSink], line: &str) {
    for sink in sinks {
        let _ = match sink {
            LogSink::Stdout => io::stdout().lock().write_all(line.as_bytes()),
            LogSink::File(file) => file.write(line.as_bytes()),
            #[cfg(test)]
            LogSink::Memory(memory) => memory.lock().write_all(line.as_bytes()),
        };
    }
}

/// How often it is looked whether a log file was moved: a line more in the old one does no harm.
const MOVED_EVERY: Duration = Duration::from_secs(1);

/// Lines that wait to be written: a burst of one second at 4,000 lines.
const LINES_MAX: usize = 4096;

/// How long an ending node waits for its last lines.
const FLUSH_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_was_moved_away_is_begun_anew() {
        let folder = tempfile::tempdir().unwrap();
        let (path, old) = (folder.path().join("weft.log"), folder.path().join("weft.log.1"));
        let mut log = LogFile::open(&path).unwrap();
        log.write(b"one\n").unwrap();
        std::fs::rename(&path, &old).unwrap();
        log.looked_at -= MOVED_EVERY;
        log.write(b"two\n").unwrap();
        let read = |path: &Path| std::fs::read_to_string(path).unwrap();
        assert_eq!((read(&old).as_str(), read(&path).as_str()), ("one\n", "two\n"));
    }
}
