//! Looks at the HTTP responses of an S3 service before its client does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use async_trait::async_trait;
use hyper::Method;
use hyper::header::{DATE, HeaderMap};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::path::Path;
use parking_lot::Mutex;

/// An older reading of the service's clock is not used, because this machine may have slept since.
const CLOCK_VALID_FOR: Duration = Duration::from_secs(3600);

/// The elements of a listing, and the element in each that has its key.
const LISTED_ELEMENTS: [(&str, &str); 2] = [("Contents", "Key"), ("CommonPrefixes", "Prefix")];

/// Properties of a service, learned from its responses.
#[derive(Debug, Default)]
pub(super) struct ServiceFacts {
    /// Its clock, and when that was read.
    clock: Mutex<Option<(SystemTime, Instant)>>,
    is_versioned: AtomicBool,
}

/// Makes clients that update the facts.
#[derive(Debug)]
pub(super) struct ObservingConnector(pub(super) Arc<ServiceFacts>);

#[derive(Debug)]
struct ObservingClient {
    inner: HttpClient,
    facts: Arc<ServiceFacts>,
}

impl ServiceFacts {
    /// The present time by the service's clock.
    pub(super) fn now(&self) -> Option<SystemTime> {
        self.clock.lock().filter(|(_, at)| at.elapsed() < CLOCK_VALID_FOR).map(|(time, at)| time + at.elapsed())
    }

    /// Whether the bucket keeps the objects that are deleted.
    pub(super) fn is_versioned(&self) -> bool {
        self.is_versioned.load(Ordering::Relaxed)
    }

    fn observe(&self, method: &Method, headers: &HeaderMap) {
        if let Some(time) = headers.get(DATE).and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok()) {
            *self.clock.lock() = Some((time, Instant::now()));
        }
        // A version id alone proves nothing: Garage and R2 send one for each upload, and keep no versions.
        let leaves_marker =
            method == Method::DELETE && headers.get("x-amz-delete-marker").is_some_and(|marker| marker == "true");
        // While versioning is suspended, the marker replaces the object.
        let is_suspended = headers.get("x-amz-version-id").is_some_and(|version| version == "null");
        if leaves_marker && !is_suspended {
            self.is_versioned.store(true, Ordering::Relaxed);
        }
    }
}

impl HttpConnector for ObservingConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let inner = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(ObservingClient { inner, facts: self.0.clone() }))
    }
}

#[async_trait]
impl HttpService for ObservingClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_listing = request.uri().query().is_some_and(|query| query.contains("list-type=2"));
        let method = request.method().clone();
        let response = self.inner.execute(request).await?;
        self.facts.observe(&method, response.headers());
        if !is_listing || !response.status().is_success() {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let listing = without_odd_keys(String::from_utf8_lossy(&body.bytes().await?).into_owned());
        Ok(HttpResponse::from_parts(head, listing.into()))
    }
}

/// Removes the entries that the client cannot represent, such as keys with `//`. One of them would fail the whole page.
fn without_odd_keys(mut listing: String) -> String {
    for (entry, key) in LISTED_ELEMENTS {
        let [entry_start, entry_end] = [format!("<{entry}>"), format!("</{entry}>")];
        let [key_start, key_end] = [format!("<{key}>"), format!("</{key}>")];
        let is_odd = |entry: &str| {
            let key = entry.split_once(&key_start).and_then(|(_, rest)| rest.split_once(&key_end));
            key.is_some_and(|(key, _)| Path::parse(key).is_err() || has_control_reference(key))
        };
        let keep = |piece| match str::split_once(piece, &entry_start) {
            Some((before, entry)) if is_odd(entry) => before,
            _ => piece,
        };
        listing = listing.split_inclusive(&entry_end).map(keep).collect();
    }
    listing
}

/// Whether XML text has a reference such as `&#x1;`.
fn has_control_reference(text: &str) -> bool {
    let code =
        |number: &str| number.strip_prefix('x').map_or_else(|| number.parse(), |hex| u32::from_str_radix(hex, 16));
    let mut references = text.split("&#").skip(1).filter_map(|rest| code(rest.split_once(';')?.0).ok());
    references.any(|code| code < 0x20 || code == 0x7f)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_delete_markers_mean_versions() {
        let is_versioned = |method, marker: &str, version: &str| {
            let headers = [("x-amz-delete-marker", marker), ("x-amz-version-id", version)];
            let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
            let facts = ServiceFacts::default();
            facts.observe(&method, &HeaderMap::from_iter(headers));
            facts.is_versioned()
        };
        assert!(is_versioned(Method::DELETE, "true", "7"));
        assert!(!is_versioned(Method::PUT, "", "7"));
        assert!(!is_versioned(Method::DELETE, "false", "7"));
        assert!(!is_versioned(Method::DELETE, "true", "null"));
    }

    #[test]
    fn odd_keys_are_removed() {
        let object = |key| format!("<Contents><Key>{key}</Key><Size>1</Size></Contents>");
        let folder = |key| format!("<CommonPrefixes><Prefix>{key}</Prefix></CommonPrefixes>");
        let page = |entries: &[String]| format!("<List><Prefix>a/</Prefix>{}</List>", entries.concat());
        let good = [object("a/it&#39;s"), folder("a/b/")];
        let all = [object("a/&#x1;"), good[0].clone(), object("a/.."), folder("a//"), good[1].clone()];
        assert_eq!(without_odd_keys(page(&all)), page(&good));
    }
}
