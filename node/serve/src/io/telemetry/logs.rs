//! Logging with `tracing`: text or JSON lines to standard output, a file, syslog, journald and the
//! Windows event log.
//!
//! Each event is one line and includes the fields of its enclosing spans. Call [`init`] once, before logging anything.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::{LookupSpan, Registry};
use tracing_subscriber::reload;
use weft_base::sys::log_socket::{JOURNAL, LogSocket, SYSLOG};
use weft_base::sys::{event_log, service};
use weft_config::{LogConfig, LogLevel};

use super::lines::{LogFields, LogRecord};
use super::log_file::LogFile;
use super::system_log::RemoteSyslog;
use super::writer::{LogSink, LogWriter};

/// An error setting up logging.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LogError {
    /// The file cannot be opened.
    #[error("cannot open log file {path}: {source}", path = path.display())]
    File {
        /// The log file's path.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The socket for syslog or journald cannot be created.
    #[error("cannot open a socket for the system log: {0}")]
    Socket(std::io::Error),
    /// The log thread cannot be spawned.
    #[error("cannot start the log thread: {0}")]
    Thread(std::io::Error),
    /// This process already has a global subscriber.
    #[error("logging is already initialized")]
    Twice,
}

/// Flushes queued lines when dropped. Keep it until the node exits.
#[must_use]
pub struct LogGuard {
    lines: LogWriter,
    levels: LogLevels,
}

impl LogGuard {
    /// Returns a handle for changing the log level.
    pub fn levels(&self) -> LogLevels {
        self.levels.clone()
    }
}

impl Drop for LogGuard {
    fn drop(&mut self) {
        self.lines.flush();
    }
}

/// Changes the log level at run time.
#[derive(Clone)]
pub struct LogLevels(Arc<dyn Fn(LogLevel) + Send + Sync>);

impl LogLevels {
    /// Sets the log level.
    pub fn set(&self, level: LogLevel) {
        (self.0)(level);
    }
}

/// Sets up logging for the process.
pub fn init(config: &LogConfig) -> Result<LogGuard, LogError> {
    let (subscriber, guard) = subscriber(config, sinks(config)?)?;
    tracing::subscriber::set_global_default(subscriber).map_err(|_| LogError::Twice)?;
    Ok(guard)
}

fn sinks(config: &LogConfig) -> Result<Vec<LogSink>, LogError> {
    let mut sinks = Vec::new();
    let is_redirected = config.stdout && service::logs_to_events();
    if config.stdout && !is_redirected {
        sinks.push(LogSink::Stdout);
    }
    if let Some(path) = &config.file {
        let opened = LogFile::open(path, config.rotation);
        sinks.push(LogSink::File(opened.map_err(|source| LogError::File { path: path.clone(), source })?));
    }
    if event_log::EXISTS && (is_redirected || config.journald || config.syslog.as_deref() == Some("")) {
        sinks.push(LogSink::EventLog);
    }
    match config.syslog.as_deref() {
        Some("") if event_log::EXISTS => {}
        Some("") => sinks.push(LogSink::Syslog(LogSocket::new(SYSLOG).map_err(LogError::Socket)?)),
        Some(address) => sinks.push(LogSink::RemoteSyslog(RemoteSyslog::new(address))),
        None => {}
    }
    if config.journald && !event_log::EXISTS {
        sinks.push(LogSink::Journal(LogSocket::new(JOURNAL).map_err(LogError::Socket)?));
    }
    Ok(sinks)
}

fn subscriber(config: &LogConfig, sinks: Vec<LogSink>) -> Result<(impl Subscriber + use<>, LogGuard), LogError> {
    let lines = LogWriter::start(config, sinks).map_err(LogError::Thread)?;
    let layer = LineLayer { lines: lines.clone() };
    let (filter, handle) = reload::Layer::new(targets(config.level));
    let subscriber = Registry::default().with(layer.with_filter(filter));
    // Reloading only fails if the subscriber is gone, and then nothing is logged anyway.
    let levels = LogLevels(Arc::new(move |level| drop(handle.reload(targets(level)))));
    Ok((subscriber, LogGuard { lines, levels }))
}

/// Logs Weft at the configured level and dependencies one level quieter, because they mostly report internals.
fn targets(level: LogLevel) -> Targets {
    let (ours, libraries) = match level {
        LogLevel::Error => (LevelFilter::ERROR, LevelFilter::ERROR),
        LogLevel::Warn => (LevelFilter::WARN, LevelFilter::ERROR),
        LogLevel::Info => (LevelFilter::INFO, LevelFilter::WARN),
        LogLevel::Debug => (LevelFilter::DEBUG, LevelFilter::INFO),
    };
    // Raft warns about every message to a node that is down, and the cluster crate already logs what matters.
    let targets = Targets::new().with_target("weft", ours).with_target("openraft", LevelFilter::ERROR);
    // The libraries of MoQ warn about every client that leaves, and quote its URL. Its session logs why it has ended.
    let targets = targets.with_target("moq_", LevelFilter::OFF).with_target("web_transport", LevelFilter::OFF);
    // OpenTelemetry quotes the collector's URL and headers. `traces` logs its failures without those.
    targets.with_target("opentelemetry", LevelFilter::OFF).with_default(libraries)
}

struct LineLayer {
    lines: LogWriter,
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for LineLayer {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let mut fields = LogFields::default();
        attributes.record(&mut fields);
        if let Some(span) = context.span(id) {
            span.extensions_mut().replace(fields);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        if let Some(span) = context.span(id)
            && let Some(fields) = span.extensions_mut().get_mut::<LogFields>()
        {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let mut fields = LogFields::default();
        event.record(&mut fields);
        for span in context.event_scope(event).into_iter().flatten() {
            if let Some(outer) = span.extensions().get::<LogFields>() {
                fields.extend(outer);
            }
        }
        self.lines.send(LogRecord { time: SystemTime::now(), level: *event.metadata().level(), fields });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;

    fn config() -> LogConfig {
        weft_config::testing::config("cluster: {node: a}").log
    }

    fn logged(level: LogLevel, structured: bool, log: impl FnOnce()) -> Vec<String> {
        let memory = Arc::new(Mutex::new(Vec::new()));
        let config = LogConfig { level, structured, ..config() };
        let (subscriber, guard) = subscriber(&config, vec![LogSink::Memory(memory.clone())]).unwrap();
        tracing::subscriber::with_default(subscriber, log);
        drop(guard);
        let text = String::from_utf8(memory.lock().clone()).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// Strips the timestamp and node from each line.
    fn timeless(lines: &[String]) -> Vec<&str> {
        lines.iter().map(|line| line.split_once(' ').unwrap().1.strip_suffix(" node=a").unwrap()).collect()
    }

    #[test]
    fn text_includes_event_and_span_fields() {
        let lines = logged(LogLevel::Info, false, || {
            let _span = tracing::info_span!("session", id = 7u32, peer = "192.0.2.1:5").entered();
            tracing::info!(path = "cam/front", agent = "VLC media player", live = true, "reads");
            tracing::debug!("not shown");
        });
        let expected = r#"INF reads path=cam/front agent="VLC media player" live=true id=7 peer=192.0.2.1:5"#;
        assert_eq!(timeless(&lines), [expected]);
    }

    #[test]
    fn repeated_lines_are_folded() {
        let lines = logged(LogLevel::Info, false, || {
            for number in 0..100 {
                tracing::warn!(node = if number == 50 { "c" } else { "b" }, "unreachable");
            }
        });
        let last = ["WAR unreachable member=b", "WAR unreachable member=c", "WAR unreachable member=b times=94"];
        assert_eq!(timeless(&lines)[4..], last);
    }

    #[test]
    fn syslog_and_journald_formats() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        let daemon = weft_base::sys::log_socket::LocalDatagramSocket::bind(&path).unwrap();
        let sinks = [LogSink::Syslog, LogSink::Journal].map(|sink| sink(LogSocket::new(&path).unwrap()));
        let (subscriber, _guard) = subscriber(&config(), sinks.into()).unwrap();
        tracing::subscriber::with_default(subscriber, || tracing::warn!(path = "x\nPRIORITY=0", "slow"));
        let (body, mut buffer) = (r#"slow path="x\nPRIORITY=0" node=a"#, [0; 512]);
        for expected in [
            format!("<28>mediamtx[{}]: {body}", std::process::id()),
            format!("MESSAGE={body}\nPRIORITY=4\nSYSLOG_IDENTIFIER=mediamtx\nWEFT_PATH=x\\nPRIORITY=0\nWEFT_NODE=a\n"),
        ] {
            let length = daemon.recv(&mut buffer).unwrap();
            assert_eq!(String::from_utf8_lossy(&buffer[..length]), expected);
        }
    }

    #[test]
    fn debug_values_are_simplified() {
        let lines = logged(LogLevel::Info, false, || {
            let (reason, none) = (Some("timed out"), None::<u8>);
            tracing::info!(?reason, ?none, number = ?Some(3), list = ?["a", "b"], forged = ?"x\ny=1", "Some(1) of None");
        });
        let expected = r#"INF Some(1) of None reason="timed out" number=3 list="a, b" forged="x\ny=1""#;
        assert_eq!(timeless(&lines), [expected]);
    }

    #[test]
    fn escapes_log_injection() {
        let evil = "x\n2026 ERR \u{1b}[31mred\u{9b}\u{202e}\" y=\"1";
        let lines = logged(LogLevel::Info, false, || tracing::warn!(agent = evil, "got {evil}"));
        let expected = r#"WAR got x\n2026 ERR \u{1b}[31mred\u{9b}\u{202e}" y="1 agent="x\n2026 ERR \u{1b}[31mred\u{9b}\u{202e}\" y=\"1""#;
        assert_eq!(timeless(&lines), [expected]);
        let lines = logged(LogLevel::Info, true, || tracing::warn!(agent = evil, "got it"));
        assert_eq!(lines.len(), 1);
        let json: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
        assert_eq!(json["agent"], r#"x\n2026 ERR \u{1b}[31mred\u{9b}\u{202e}" y="1"#);
    }

    #[test]
    fn json_keeps_types_and_reserved_keys() {
        let lines = logged(LogLevel::Debug, true, || tracing::debug!(bytes = 5u64, level = "x", "done"));
        let mut json: serde_json::Value = serde_json::from_str(&lines[0]).unwrap();
        json["timestamp"] = "t".into();
        let expected = r#"{"timestamp":"t","level":"DEB","message":"done","bytes":5,"field_level":"x","node":"a"}"#;
        assert_eq!(json.to_string(), expected);
    }

    #[test]
    fn level_changes_at_run_time() {
        let memory = Arc::new(Mutex::new(Vec::new()));
        let config = LogConfig { level: LogLevel::Warn, ..config() };
        let (subscriber, guard) = subscriber(&config, vec![LogSink::Memory(memory.clone())]).unwrap();
        tracing::subscriber::with_default(subscriber, || {
            tracing::info!("before");
            guard.levels().set(LogLevel::Info);
            tracing::info!("after");
        });
        drop(guard);
        let text = String::from_utf8(memory.lock().clone()).unwrap();
        assert!(text.contains("after") && !text.contains("before"), "{text}");
    }

    #[test]
    fn filters_libraries_and_truncates_values() {
        let lines = logged(LogLevel::Info, false, || {
            tracing::info!(target: "hyper", "chatter");
            tracing::warn!(target: "hyper", "trouble");
            tracing::info!("{}", "é".repeat(10_000));
        });
        assert_eq!(timeless(&lines)[0], "WAR trouble");
        assert!(lines[1].len() < 4200 && lines[1].ends_with("é… node=a"), "{}", lines[1].len());
    }
}
