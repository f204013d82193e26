//! What this node knows of its sources beyond one connection: what is wrong with each now, for whoever owns the camera,
//! and which client backend worked. The API reads it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::SystemTime;

use parking_lot::Mutex;
use url::Url;
use weft_proto::id::PathName;

use super::retry::RetryLogThrottle;
use super::{SourceEnd, login};

/// Sources that are remembered while nobody pulls them: of regular expressions there can be any number. Each is some 500 bytes.
const IDLE_MAX: usize = 4096;

/// All sources of a node. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct SourceRegistry(Arc<Mutex<BTreeMap<PathName, Arc<SourceStatus>>>>);

/// What is wrong with a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceFailure {
    /// In words, without passwords.
    pub reason: String,
    /// Since when it has not given media.
    pub since: SystemTime,
}

/// What is known of one source.
#[derive(Debug)]
pub struct SourceStatus {
    url: String,
    trouble: Mutex<Option<SourceFailure>>,
    pub(super) logged: Mutex<RetryLogThrottle>,
    /// The backend that gave media last, as its protocol numbers them.
    backend: AtomicU8,
}

impl SourceRegistry {
    /// The record of a path's source: the one that there is, unless it is of another URL.
    pub fn record(&self, path: &PathName, url: &str) -> Arc<SourceStatus> {
        let mut records = self.0.lock();
        if let Some(known) = records.get(path).filter(|known| known.url == url) {
            return known.clone();
        }
        if records.len() >= IDLE_MAX {
            records.retain(|_, record| Arc::strong_count(record) > 1);
        }
        let record = Arc::new(SourceStatus::new(url));
        records.insert(path.clone(), record.clone());
        record
    }

    /// What is wrong with a path's source, if anything is.
    pub fn trouble(&self, path: &PathName) -> Option<SourceFailure> {
        self.0.lock().get(path)?.trouble.lock().clone()
    }
}

impl SourceStatus {
    fn new(url: &str) -> Self {
        let (trouble, logged) = (Mutex::default(), Mutex::default());
        Self { url: url.to_owned(), trouble, logged, backend: AtomicU8::new(0) }
    }

    /// It has failed; gives the reason in words that may be shown.
    pub fn fail(&self, end: &SourceEnd) -> String {
        let reason = without_secrets(&end.to_string(), &self.url);
        let mut trouble = self.trouble.lock();
        let since = trouble.as_ref().map_or_else(SystemTime::now, |before| before.since);
        *trouble = Some(SourceFailure { reason: without_numbers(&reason), since });
        reason
    }

    /// It gives media, or is not pulled any more.
    pub fn mend(&self) {
        *self.trouble.lock() = None;
    }

    /// Whether something is wrong with it.
    pub fn is_troubled(&self) -> bool {
        self.trouble.lock().is_some()
    }

    /// The backend that gave media last; 0 while none has.
    pub fn backend(&self) -> u8 {
        self.backend.load(Ordering::Relaxed)
    }

    /// Remembers the backend that gave media; 0 forgets it.
    pub fn remember(&self, backend: u8) {
        self.backend.store(backend, Ordering::Relaxed);
    }
}

/// Servers repeat URLs in what they answer, as they came or decoded.
fn without_secrets(text: &str, url: &str) -> String {
    let Ok(url) = Url::parse(url) else { return text.to_owned() };
    let raw = url.password().unwrap_or_default().to_owned();
    let (_, decoded) = login(&url).unwrap_or_default();
    let query = url.query().unwrap_or_default();
    let mut out = text.replace(query, &crate::text::redact_query(query));
    for secret in [raw, decoded] {
        out = struck(&out, &secret);
    }
    out
}

/// The text with a secret struck out where it stands alone: "1" is not to take the ones out of "401".
fn struck(text: &str, secret: &str) -> String {
    if secret.is_empty() {
        return text.to_owned();
    }
    let (mut out, mut rest) = (String::new(), text);
    while let Some(at) = rest.find(secret) {
        let (before, after) = (&rest[..at], &rest[at + secret.len()..]);
        let is_part = |neighbour: Option<char>| neighbour.is_some_and(char::is_alphanumeric);
        let is_inside =
            is_part(before.chars().next_back().or(out.chars().next_back())) || is_part(after.chars().next());
        out.push_str(before);
        out.push_str(if is_inside { secret } else { "***" });
        rest = after;
    }
    out + rest
}

/// The system's words without the numbers that only programmers know: " (os error 111)".
fn without_numbers(text: &str) -> String {
    match text.split_once(" (os error ") {
        Some((before, rest)) => before.to_owned() + rest.split_once(')').map_or("", |(_, after)| after),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path() -> PathName {
        PathName::new("cam").unwrap()
    }

    #[test]
    fn what_is_wrong_is_said_in_words_and_since_when_until_it_is_well() {
        let registry = SourceRegistry::default();
        let record = registry.record(&path(), "rtsp://h/a");
        assert_eq!(registry.trouble(&path()), None);
        let refused = std::io::Error::from_raw_os_error(111);
        record.fail(&SourceEnd::Connect { host: "h:554".into(), error: refused });
        let first = registry.trouble(&path()).unwrap();
        assert_eq!(first.reason, "cannot connect to h:554: Connection refused");
        record.fail(&SourceEnd::Closed);
        assert_eq!(
            registry.trouble(&path()),
            Some(SourceFailure { reason: "closed by the server".into(), since: first.since })
        );
        record.mend();
        assert_eq!(registry.trouble(&path()), None);
    }

    #[test]
    fn a_source_is_remembered_until_its_url_changes() {
        let registry = SourceRegistry::default();
        registry.record(&path(), "rtsp://h/a").remember(2);
        assert_eq!(registry.record(&path(), "rtsp://h/a").backend(), 2);
        assert_eq!(registry.record(&path(), "rtsp://h/b").backend(), 0);
    }

    #[test]
    fn passwords_are_struck_out_however_a_server_repeats_them() {
        let url = "rtsp://me:p%40ss@h/a";
        let said = |text: &str| without_secrets(text, url);
        assert_eq!(said("404 rtsp://me:p%40ss@h/a, or p@ss"), "404 rtsp://me:***@h/a, or ***");
        assert_eq!(
            without_secrets("401: user 0, password 01 or 0", "rtsp://me:0@h/"),
            "401: user ***, password 01 or ***"
        );
        assert_eq!(without_secrets("closed", "rtsp://me@h/"), "closed");
        assert_eq!(without_secrets("0xx", "rtsp://me:x@h/"), "0xx");
    }
}
