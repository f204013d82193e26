//! A thread that folds, formats and writes lines, so that a slow terminal or disk never holds up a worker.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::time::{Duration, Instant};

use weft_base::sys::event_log;
use weft_base::sys::log_socket::LogSocket;
use weft_config::LogConfig;

use super::lines::{self, LogRecord};
use super::log_file::LogFile;
use super::repeats::RepeatFolder;
use super::system_log::{RemoteSyslog, send_journal, send_syslog};

/// A log destination.
pub(super) enum LogSink {
    Stdout,
    File(LogFile),
    Syslog(LogSocket),
    RemoteSyslog(RemoteSyslog),
    Journal(LogSocket),
    EventLog,
    #[cfg(test)]
    Memory(Arc<parking_lot::Mutex<Vec<u8>>>),
}

enum LogCommand {
    Line(LogRecord),
    /// Answered once everything before it is written.
    Flush(SyncSender<()>),
}

/// Sends records to the log thread. Cheap to clone.
#[derive(Clone)]
pub(super) struct LogWriter {
    queue: SyncSender<LogCommand>,
    lost: Arc<AtomicU64>,
}

impl LogWriter {
    /// Starts the thread.
    pub(super) fn start(config: &LogConfig, sinks: Vec<LogSink>) -> io::Result<Self> {
        let (queue, messages) = sync_channel(LINES_MAX);
        let lost = Arc::new(AtomicU64::new(0));
        let count = lost.clone();
        let thread = LogThread { config: config.clone(), sinks: sinks.into_iter().map(|sink| (sink, false)).collect() };
        std::thread::Builder::new().name("log".into()).spawn(move || thread.run(&messages, &count))?;
        Ok(Self { queue, lost })
    }

    /// Queues a line. If the queue is full, the line is dropped and counted.
    pub(super) fn send(&self, line: LogRecord) {
        if self.queue.try_send(LogCommand::Line(line)).is_err() {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits until the queued lines are written or [`FLUSH_MAX`] has elapsed.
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

struct LogThread {
    config: LogConfig,
    /// Each sink, and whether its last write failed.
    sinks: Vec<(LogSink, bool)>,
}

impl LogThread {
    fn run(mut self, commands: &Receiver<LogCommand>, lost: &AtomicU64) {
        let mut repeats = RepeatFolder::new(Instant::now());
        loop {
            let command = commands.recv_timeout(repeats.ends_at().saturating_duration_since(Instant::now()));
            if !matches!(command, Ok(LogCommand::Line(_))) || Instant::now() >= repeats.ends_at() {
                repeats.end_period(Instant::now()).into_iter().for_each(|record| self.write(record));
                if let count @ 1.. = lost.swap(0, Ordering::Relaxed) {
                    self.write(LogRecord::warning(format!("{count} log lines were lost: the destination is too slow")));
                }
            }
            match command {
                Ok(LogCommand::Line(record)) => repeats.pass(record).into_iter().for_each(|record| self.write(record)),
                Ok(LogCommand::Flush(done)) => drop(done.try_send(())),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Writes a record to all sinks. A failing sink may be the only one, so each outage is reported once on stderr.
    fn write(&mut self, mut record: LogRecord) {
        let LogConfig { structured, node, identifier, .. } = &self.config;
        record.fields.set_node(node);
        let format = if *structured { lines::json } else { lines::text };
        let line = format(&record);
        // Syslog has its own time and level.
        let body = || if *structured { line.trim_end().to_owned() } else { lines::body(&record.fields) };
        for (sink, is_failing) in &mut self.sinks {
            let (name, written) = match sink {
                LogSink::Stdout => ("stdout", io::stdout().lock().write_all(line.as_bytes())),
                LogSink::File(file) => ("file", file.write(line.as_bytes())),
                LogSink::Syslog(socket) => ("syslog", send_syslog(socket, identifier, record.level, &body())),
                LogSink::RemoteSyslog(server) => ("syslog", server.send(identifier, &record, &body())),
                LogSink::Journal(socket) => ("journald", send_journal(socket, identifier, &record)),
                LogSink::EventLog => ("event log", event_log::report(record.level, &body())),
                #[cfg(test)]
                LogSink::Memory(memory) => ("memory", memory.lock().write_all(line.as_bytes())),
            };
            if let (false, Err(error)) = (std::mem::replace(is_failing, written.is_err()), written) {
                let warning = LogRecord::warning(format!("cannot write to the log destination `{name}`: {error}"));
                let _ = io::stderr().write_all(format(&warning).as_bytes());
            }
        }
    }
}

/// Queue capacity: one second of a burst at 4,000 lines per second.
const LINES_MAX: usize = 4096;

/// How long a stopping node waits for its last lines to be written.
const FLUSH_MAX: Duration = Duration::from_secs(1);
