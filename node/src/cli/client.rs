//! The API client of the admin commands, over HTTP or HTTPS.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use bytes::Bytes;
use futures_util::StreamExt as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::timeout;
use url::{Position, Url};
use weft_admin::api::WARNING_HEADER;
use weft_config::LoadSource;
use weft_config::value::socket_file;
use weft_serve::http::ErrorCode;
use weft_serve::io::client::{HttpClient, HttpClientError, Trust};

use super::args::ApiArgs;
use super::local_node;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ApiClientError {
    /// The address is invalid.
    #[error("{0:?} is not the address of an API: write http://host:port, https://host:port or unix://file")]
    Address(String),
    /// The node cannot be reached.
    #[error("cannot reach a node at {0}: {1}; specify another one with --api or WEFT_API")]
    Unreachable(String, String),
    /// The node refused the request.
    #[error("{0}")]
    Refused(String),
    /// The request is invalid.
    #[error("{0}")]
    Wrong(String),
    /// The response cannot be parsed.
    #[error("invalid API response: {0}")]
    BadAnswer(String),
}

/// A failed request, for commands that handle some errors themselves.
#[derive(Debug)]
pub(super) struct CodedError {
    /// `None` if there was no response, or it had no code that this release knows.
    pub(super) code: Option<ErrorCode>,
    pub(super) error: ApiClientError,
}

impl From<ApiClientError> for CodedError {
    fn from(error: ApiClientError) -> Self {
        Self { code: None, error }
    }
}

/// The timeout of an import or rollback, which may check 100,000 paths.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);

/// The default timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// How long the playback server may be silent. It reads all headers of an interval before the first byte.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);

/// Size limit for a response, enough for a backup of the largest cluster.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The client of one command.
pub(super) struct ApiClient {
    /// Whether the command prints JSON.
    pub(super) json: bool,
    args: ApiArgs,
    source: LoadSource,
    /// The address in the file, which is read only if none is given.
    configured: OnceCell<String>,
    /// Read only once, because a file may be a pipe.
    given: OnceCell<Result<GivenAccess, String>>,
}

/// Credentials and trust settings from flags and environment variables.
struct GivenAccess {
    authorization: Option<HeaderValue>,
    /// Tried in order. Empty if none were given.
    trust: Vec<Trust>,
}

impl ApiClient {
    pub(super) fn new(args: ApiArgs, source: &LoadSource) -> Self {
        Self { json: args.json, args, source: source.clone(), configured: OnceCell::new(), given: OnceCell::new() }
    }

    /// The value of `--api`, or else the API of this machine's node.
    pub(super) fn address(&self) -> &str {
        let configured = || self.configured.get_or_init(|| local_node::configured_api(&self.source));
        self.args.api.as_ref().unwrap_or_else(configured)
    }

    /// Sends a request and returns the response body. Uses the given credentials, or else a local node's token.
    pub(super) fn ask(&self, method: Method, path: &str, body: Option<Value>) -> Result<Vec<u8>, ApiClientError> {
        self.ask_within(&json_request(method, body), path, REQUEST_TIMEOUT)
    }

    /// Like [`Self::ask`], but also returns the code of an error.
    pub(super) fn ask_with_code(&self, method: Method, path: &str, body: Option<Value>) -> Result<Vec<u8>, CodedError> {
        self.send_authenticated(&json_request(method, body), path, REQUEST_TIMEOUT)
    }

    /// Posts a change of the configuration. It is refused if the configuration is no longer at `revision`.
    pub(super) fn post_change(
        &self,
        path: &str,
        body: Value,
        revision: Option<u64>,
    ) -> Result<Vec<u8>, ApiClientError> {
        let mut request = json_request(Method::POST, Some(body));
        request.headers_mut().extend(revision.map(|revision| (header::IF_MATCH, revision.into())));
        self.ask_within(&request, path, CHANGE_TIMEOUT)
    }

    /// Fetches and parses JSON.
    pub(super) fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiClientError> {
        self.get_within(path, REQUEST_TIMEOUT)
    }

    /// Like `get`, with a custom timeout for slow routes.
    pub(super) fn get_within<T: DeserializeOwned>(&self, path: &str, within: Duration) -> Result<T, ApiClientError> {
        self.send_within(Method::GET, path, within)
    }

    /// Sends a request without a body, and parses the JSON of its response.
    pub(super) fn send_within<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        within: Duration,
    ) -> Result<T, ApiClientError> {
        let body = self.ask_within(&json_request(method, None), path, within)?;
        serde_json::from_slice(&body).map_err(|error| ApiClientError::BadAnswer(error.to_string()))
    }

    fn ask_within(&self, request: &Request<Bytes>, path: &str, within: Duration) -> Result<Vec<u8>, ApiClientError> {
        self.send_authenticated(request, path, within).map_err(|failure| failure.error)
    }

    fn send_authenticated(
        &self,
        request: &Request<Bytes>,
        path: &str,
        within: Duration,
    ) -> Result<Vec<u8>, CodedError> {
        let (url, given) = (self.url()?, self.given()?.authorization.clone());
        let send = |authorization: Option<HeaderValue>| {
            let mut request = request.clone();
            request.headers_mut().extend(authorization.map(|value| (header::AUTHORIZATION, value)));
            self.send(&url, path, &request, within)
        };
        if given.is_some() || !url.username().is_empty() {
            return body_of(&send(given)?, "check the credentials, and that they have the `api` permission");
        }
        for token in local_node::tokens(self.address(), &self.source) {
            let response = send(Some(token))?;
            // A 401 means that the folder is left over from another node that used this port.
            if response.status() != StatusCode::UNAUTHORIZED {
                return body_of(&response, HOW_TO_LOG_IN);
            }
        }
        body_of(&send(None)?, HOW_TO_LOG_IN)
    }

    /// Requests a public route. Explicit credentials are still sent, because a reverse proxy may require them.
    pub(super) fn probe(&self, path: &str, within: Duration) -> Result<Vec<u8>, ApiClientError> {
        let mut request = Request::<Bytes>::default();
        request.headers_mut().extend(self.given()?.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        body_of(&self.send(&self.url()?, path, &request, within)?, HOW_TO_LOG_IN).map_err(|failure| failure.error)
    }

    /// Fetches `target` from a playback server with the given credentials, and passes the body to `sink` as it arrives.
    pub(super) fn download(
        &self,
        server: &Url,
        target: &str,
        mut sink: impl FnMut(&HeaderMap, &[u8]) -> Result<(), ApiClientError>,
    ) -> Result<HeaderMap, ApiClientError> {
        let failed = |cause: &dyn ToString| {
            let (origin, cause) = (server.origin().ascii_serialization(), cause.to_string());
            ApiClientError::Refused(format!("cannot download from the playback server at {origin}: {cause}"))
        };
        let (given, mut request) = (self.given()?, Request::<Bytes>::default());
        let uri = format!("{}{target}", server[..Position::AfterPath].trim_end_matches('/')).parse();
        *request.uri_mut() = uri.map_err(|error| failed(&error))?;
        request.headers_mut().extend(given.authorization.clone().map(|value| (header::AUTHORIZATION, value)));
        let download = async {
            let opened = timeout(DOWNLOAD_TIMEOUT, open(&request, &given.trust)).await;
            let opened = opened.map_err(|_| failed(&"it does not answer"))?;
            let (head, body) = opened.map_err(|error| failed(&error))?.into_parts();
            if !head.status.is_success() {
                let body = timeout(REQUEST_TIMEOUT, to_bytes(body, RESPONSE_BYTES_MAX)).await.ok().and_then(Result::ok);
                let message = body.and_then(|body| serde_json::from_slice::<Value>(&body).ok()).unwrap_or_default();
                let advice = match head.status {
                    StatusCode::UNAUTHORIZED => "; log in with --user or --token, with the `playback` permission",
                    _ => "",
                };
                return Err(match message["error"].as_str() {
                    Some(message) => ApiClientError::Refused(format!("{message}{advice}")),
                    None => failed(&format!("it responded with {}; name another with --playback", head.status)),
                });
            }
            // On a slow link, the first bytes come long after the headers.
            sink(&head.headers, &[])?;
            let mut chunks = body.into_data_stream();
            while let Some(chunk) =
                timeout(DOWNLOAD_TIMEOUT, chunks.next()).await.map_err(|_| failed(&"it has stalled"))?
            {
                sink(&head.headers, &chunk.map_err(|_| failed(&"the download was cut off; see the node's log"))?)?;
            }
            Ok(head.headers)
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| failed(&error))?.block_on(download)
    }

    /// The Unix socket that `--api` names.
    pub(super) fn socket(&self) -> Option<&Path> {
        socket_file(self.address())
    }

    /// The URL that requests are made from. For a Unix socket, it only names this machine.
    pub(super) fn url(&self) -> Result<Url, ApiClientError> {
        let text = if self.socket().is_some() { "http://localhost" } else { self.address() };
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        // Anything before an `@` may be a password.
        url.ok_or_else(|| ApiClientError::Address(self.address().rsplit('@').next().unwrap_or_default().to_owned()))
    }

    fn given(&self) -> Result<&GivenAccess, ApiClientError> {
        let variable = |name: &str| {
            let found = self.source.environment.iter().find(|(own, value)| own == name && !value.is_empty());
            found.map(|(_, value)| value.clone())
        };
        let read = || {
            Ok(GivenAccess {
                authorization: self.args.credentials.authorization(variable)?,
                trust: self.args.trust.candidates(variable)?,
            })
        };
        self.given.get_or_init(read).as_ref().map_err(|error| ApiClientError::Wrong(error.clone()))
    }

    fn send(
        &self,
        url: &Url,
        path: &str,
        request: &Request<Bytes>,
        within: Duration,
    ) -> Result<Response<Bytes>, ApiClientError> {
        let trust = &self.given()?.trust;
        let exchange = async {
            let response = self.exchange(url, path, request, trust).await?;
            let Some(encrypted) = upgraded(url, &response) else { return Ok(response) };
            let Some(address) = local_node::address(url) else {
                let origin = encrypted.origin().ascii_serialization();
                return Err(ApiClientError::Refused(format!("this API speaks HTTPS: use --api {origin}")));
            };
            if !trust.is_empty() {
                return self.exchange(&encrypted, path, request, trust).await;
            }
            // The user asked for plain HTTP on this machine, and unverified TLS is no less secure than that.
            let presented = Trust::presented_at(address).await.map_err(|error| self.unreachable(url, &error))?;
            self.exchange(&encrypted, path, request, &[presented]).await
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| self.unreachable(url, &error))?;
        let answered = runtime.block_on(async { timeout(within, exchange).await });
        answered.unwrap_or_else(|_| Err(self.unreachable(url, &"it does not answer")))
    }

    async fn exchange(
        &self,
        url: &Url,
        path: &str,
        request: &Request<Bytes>,
        trust: &[Trust],
    ) -> Result<Response<Bytes>, ApiClientError> {
        let mut request = request.clone();
        let uri = format!("{}{path}", &url[..Position::BeforePath]).parse();
        *request.uri_mut() = uri.map_err(|_| ApiClientError::Wrong(format!("{path:?} contains invalid characters")))?;
        let mut refusal = None;
        for trust in if trust.is_empty() { &[Trust::System] } else { trust } {
            let client = HttpClient::new(trust.clone()).with_socket(self.socket().map(PathBuf::from));
            match client.send(request.clone(), RESPONSE_BYTES_MAX).await {
                Ok(response) => return Ok(response),
                Err(HttpClientError::Tls(error)) => refusal = refusal.or(Some(error.to_string())),
                Err(HttpClientError::Connect { error, .. }) => return Err(self.unreachable(url, &error)),
                Err(error @ HttpClientError::Body(_)) => return Err(ApiClientError::BadAnswer(error.to_string())),
                Err(error) => return Err(self.unreachable(url, &error)),
            }
        }
        Err(ApiClientError::Refused(format!(
            "{}: {}; specify its certificate with --ca or --fingerprint, or use http:// if `apiEncryption` is off",
            url.origin().ascii_serialization(),
            refusal.unwrap_or_default()
        )))
    }

    fn unreachable(&self, url: &Url, cause: &dyn ToString) -> ApiClientError {
        let address =
            if self.socket().is_some() { self.address().to_owned() } else { url.origin().ascii_serialization() };
        ApiClientError::Unreachable(address, cause.to_string())
    }
}

fn json_request(method: Method, body: Option<Value>) -> Request<Bytes> {
    let mut request = Request::new(body.map(|body| Bytes::from(body.to_string())).unwrap_or_default());
    *request.method_mut() = method;
    request.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    request
}

const HOW_TO_LOG_IN: &str = "log in with --user or --token; or, on the node's machine, run this as a user who may read \
     its data folder, and specify that folder with --data";

/// Sends a request with each trust setting in turn, until the handshake succeeds.
async fn open(request: &Request<Bytes>, trust: &[Trust]) -> Result<Response<Body>, HttpClientError> {
    let mut opened = Err(HttpClientError::Url);
    for trust in if trust.is_empty() { &[Trust::System] } else { trust } {
        opened = HttpClient::new(trust.clone()).with_trust_setting("--ca").open(request.clone()).await;
        if !matches!(opened, Err(HttpClientError::Tls(_))) {
            break;
        }
    }
    opened
}

/// The same host and port under `https`, if a response redirects there.
fn upgraded(url: &Url, response: &Response<Bytes>) -> Option<Url> {
    let location = Url::parse(response.headers().get(header::LOCATION)?.to_str().ok()?).ok()?;
    let mut encrypted = url.clone();
    encrypted.set_scheme("https").and_then(|()| encrypted.set_port(url.port_or_known_default())).ok()?;
    (url.scheme() == "http" && location.origin() == encrypted.origin()).then_some(encrypted)
}

/// Returns the body of a successful response, or the error. `advice` is appended to a 401.
fn body_of(response: &Response<Bytes>, advice: &str) -> Result<Vec<u8>, CodedError> {
    if let Some(warning) = response.headers().get(WARNING_HEADER).and_then(|value| value.to_str().ok()) {
        super::complain(&format!("warning: {warning}"));
    }
    let status = response.status();
    if status.is_success() {
        return Ok(response.body().to_vec());
    }
    let body = serde_json::from_slice::<Value>(response.body()).unwrap_or_default();
    // `/ready` gives a reason.
    let message = ["hint", "error", "reason"].iter().find_map(|field| body[field].as_str()).map(str::to_owned);
    // The API's errors are JSON, and it does not redirect. The ports for players do.
    let message = message.unwrap_or_else(|| match status.is_redirection() || status == StatusCode::NOT_FOUND {
        true => format!("the server responded with {status}, so this is not the API: give --api the port of `apiAddress`, 9997 by default"),
        false => format!("the node responded with {status}"),
    });
    let error = match status {
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND => ApiClientError::Wrong(message),
        StatusCode::UNAUTHORIZED => ApiClientError::Refused(format!("{message}\n{advice}")),
        _ => ApiClientError::Refused(message),
    };
    Err(CodedError { code: code_of(&body), error })
}

/// Returns the code of an error body, if this release knows it.
fn code_of(body: &Value) -> Option<ErrorCode> {
    serde_json::from_value(body["code"].clone()).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_known_codes_count() {
        for (body, code) in [
            (json!({"error": "reworded", "code": "noSegment"}), Some(ErrorCode::NoSegment)),
            (json!({"error": "not found", "code": "notFound"}), Some(ErrorCode::NotFound)),
            (json!({"error": "not found", "code": "fromLaterRelease"}), None),
            (json!({"error": "there is no such segment"}), None),
            (Value::Null, None),
        ] {
            assert_eq!(code_of(&body), code, "{body}");
        }
    }
}
