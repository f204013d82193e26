//! Sends ONVIF requests to one camera, and finds the kind of login that it takes.
//!
//! Every request goes to the configured host, whatever the camera reports, and no redirect is followed.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Body as _;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, USER_AGENT, WWW_AUTHENTICATE};
use hyper::{Request, Response, StatusCode};
use tokio_util::sync::CancellationToken;
use url::{Position, Url};
use uuid::Uuid;
use weft_base::text::length;
use weft_cluster::Clock;
use weft_proto::limits::XML_BYTES_MAX;
use weft_proto::onvif::{
    SoapError, SoapFault, SoapRequest, UsernameToken, XmlElement, XmlError, device, read_response,
};
use weft_proto::rtsp::Method;
use weft_proto::rtsp::auth::Challenge;
use weft_proto::time::WallClock;
use weft_serve::pull::http::{AGENT, HttpClientConnection, broken, host, secret};
use weft_serve::pull::{Dialer, PullContext, SourceEnd, SourceStatus, login};

/// Offsets of the clock that differ by less than this count as the same, in microseconds.
const CLOCK_TOLERANCE: u64 = 3_000_000;

/// The reason that a request has failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum OnvifError {
    #[error(transparent)]
    Network(#[from] SourceEnd),
    #[error("the camera answered {0} with HTTP status {1}, and no ONVIF response: {2}")]
    NotOnvif(&'static str, u16, SoapError),
    #[error("the camera refused {0}: {1}")]
    Fault(&'static str, SoapError),
    #[error("{0}")]
    Login(String),
}

/// The client of one camera.
pub(super) struct SoapClient {
    /// The device service, without the login.
    pub(super) device: Url,
    /// Records whether the camera can be reached, until its stream takes that over.
    pub(super) status: Option<Arc<SourceStatus>>,
    pub(super) timeout: Duration,
    login: Option<(String, String)>,
    fingerprint: Option<[u8; 32]>,
    clock: Clock,
    /// The kind of login that has worked last.
    method: Cell<LoginMethod>,
    /// The last HTTP challenge, and how often it was answered.
    challenge: RefCell<Option<(Challenge, u32)>>,
    /// How far the camera says that its clock is ahead, in microseconds.
    clock_offset: Cell<Option<i64>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LoginMethod {
    /// Send a token in the SOAP header, dated by a clock that is so many microseconds ahead.
    token_offset: Option<i64>,
    answers_challenge: bool,
}

/// A response that refuses the login.
struct LoginRefusal {
    fault: Option<SoapFault>,
    has_challenge: bool,
}

impl SoapClient {
    /// `url` is the source's, with its login.
    pub(super) fn new(pull: &PullContext, url: &Url, device: Url) -> Self {
        Self {
            device,
            status: Some(pull.record.clone()),
            timeout: pull.read_timeout,
            login: login(url),
            fingerprint: pull.config.fingerprint,
            clock: pull.fabric.clock(),
            method: Cell::default(),
            challenge: RefCell::default(),
            clock_offset: Cell::default(),
        }
    }

    /// Asks for the camera's time, without a login. Fails only if the server is no ONVIF camera, or does not answer.
    pub(super) async fn synchronize(&self) -> Result<(), OnvifError> {
        let time = match self.attempt(&self.device, &device::get_time(), LoginMethod::default(), self.timeout).await {
            Ok(Ok(response)) => device::read_time(&response),
            Ok(Err(_)) | Err(OnvifError::Fault(..)) => None,
            Err(error) => return Err(error),
        };
        self.clock_offset.set(time.map(|time| time.unix_micros() - self.clock.wall().unix_micros()));
        Ok(())
    }

    /// Sends a request to a service.
    pub(super) async fn call(&self, url: &Url, request: &SoapRequest) -> Result<XmlElement, OnvifError> {
        self.call_within(url, request, self.timeout).await
    }

    /// Like [`Self::call`], with another timeout. Cameras lock an account after a few failures, so it makes few attempts.
    pub(super) async fn call_within(
        &self,
        url: &Url,
        request: &SoapRequest,
        timeout: Duration,
    ) -> Result<XmlElement, OnvifError> {
        let is_first = self.method.get() == LoginMethod::default();
        let mut method = if is_first { self.with_token() } else { self.method.get() };
        let mut tried = Vec::new();
        let mut blames_clock = false;
        loop {
            let refusal = match self.attempt(url, request, method, timeout).await? {
                Ok(response) => {
                    self.method.set(method);
                    return Ok(response);
                }
                Err(refusal) => refusal,
            };
            blames_clock |= refusal.fault.as_ref().is_some_and(SoapFault::is_clock);
            // An answer to an earlier challenge may just have been too old.
            let is_stale = tried.is_empty() && method.answers_challenge && refusal.has_challenge;
            if tried.is_empty() && !is_first && !is_stale {
                // A camera resets its clock when it boots.
                self.synchronize().await?;
            }
            tried.push(if is_stale { LoginMethod::default() } else { method });
            let next = self.candidates(&refusal).find(|next| !tried.iter().any(|tried| next.resembles(*tried)));
            method = next.filter(|_| self.login.is_some()).ok_or_else(|| self.refused(blames_clock))?;
        }
    }

    fn with_token(&self) -> LoginMethod {
        LoginMethod { token_offset: Some(self.clock_offset.get().unwrap_or(0)), answers_challenge: false }
    }

    /// The kinds of login that may work after a refusal, most likely first.
    fn candidates(&self, refusal: &LoginRefusal) -> impl Iterator<Item = LoginMethod> {
        let answers_challenge = self.challenge.borrow().is_some();
        let token = LoginMethod { answers_challenge, ..self.with_token() };
        [
            answers_challenge.then_some(LoginMethod { token_offset: None, answers_challenge }),
            (!refusal.has_challenge).then_some(token),
            // Some cameras report their local time as UTC, but check logins against the real one.
            (!refusal.has_challenge).then_some(LoginMethod { token_offset: Some(0), ..token }),
        ]
        .into_iter()
        .flatten()
    }

    fn refused(&self, blames_clock: bool) -> OnvifError {
        const FIX_CLOCK: &str = "set its date, time and time zone";
        OnvifError::Login(match self.clock_offset.get() {
            _ if self.login.is_none() => "the camera needs a login: add a user and a password to the URL".into(),
            Some(offset) if blames_clock && offset.unsigned_abs() > CLOCK_TOLERANCE => {
                let error = length(Duration::from_micros(offset.unsigned_abs()));
                format!("the camera refuses the time of the login, and its clock is wrong by {error}: {FIX_CLOCK}")
            }
            _ if blames_clock => {
                format!("the camera refuses the time of the login, so its clock is wrong: {FIX_CLOCK}")
            }
            None if self.challenge.borrow().is_none() => {
                "the camera refuses the login and does not tell its time: check the user, the password and its clock"
                    .into()
            }
            _ => "wrong user or password: many cameras have separate users for ONVIF".into(),
        })
    }

    async fn attempt(
        &self,
        url: &Url,
        request: &SoapRequest,
        method: LoginMethod,
        timeout: Duration,
    ) -> Result<Result<XmlElement, LoginRefusal>, OnvifError> {
        let stop = &CancellationToken::new();
        let status = self.status.as_deref();
        let dialer =
            Dialer { fingerprint: self.fingerprint, fingerprint_key: "sourceFingerprint", timeout, stop, status };
        // Cameras handle persistent connections badly.
        let mut connection = dialer.step("no connection", HttpClientConnection::with_title_case(dialer, url)).await?;
        let exchange = exchange(&mut connection, self.http_request(url, request, method)?);
        let response = dialer.step("no answer to an ONVIF request", exchange).await?;
        let challenges = response.headers().get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
        let challenge = Challenge::choose(challenges).filter(|_| !response.status().is_success());
        let has_challenge = challenge.is_some();
        if let Some(challenge) = challenge {
            self.challenge.replace(Some((challenge, 0)));
        }
        match (response.status(), read_response(response.body())) {
            (_, Err(SoapError::Fault(fault))) if fault.is_login() => {
                Ok(Err(LoginRefusal { fault: Some(fault), has_challenge }))
            }
            (StatusCode::UNAUTHORIZED, _) => Ok(Err(LoginRefusal { fault: None, has_challenge })),
            (_, Err(fault @ SoapError::Fault(_))) => Err(OnvifError::Fault(request.operation, fault)),
            (status, Ok(content)) if status.is_success() => Ok(Ok(content)),
            (status, other) => {
                Err(OnvifError::NotOnvif(request.operation, status.as_u16(), other.err().unwrap_or(SoapError::NotSoap)))
            }
        }
    }

    fn http_request(
        &self,
        url: &Url,
        request: &SoapRequest,
        method: LoginMethod,
    ) -> Result<Request<String>, SourceEnd> {
        let target = &url[Position::BeforePath..Position::AfterQuery];
        let mut builder = Request::post(target).header(HOST, host(url)).header(USER_AGENT, AGENT);
        builder = builder.header(CONTENT_TYPE, request.content_type()).header(CONNECTION, "close");
        let mut token = None;
        if let Some((user, password)) = &self.login {
            token = method.token_offset.map(|offset| {
                let created = WallClock::from_unix_micros(self.clock.wall().unix_micros() + offset);
                UsernameToken { user, password, nonce: Uuid::new_v4().into_bytes(), created }
            });
            if let Some((challenge, count)) = self.challenge.borrow_mut().as_mut().filter(|_| method.answers_challenge)
            {
                *count = count.saturating_add(1);
                let nonce = Uuid::new_v4().simple().to_string();
                let credentials =
                    challenge.answer(&Method::from_name("POST"), target, user, password, (&nonce, *count));
                builder = secret(&credentials.to_header())
                    .into_iter()
                    .fold(builder, |it, value| it.header(AUTHORIZATION, value));
            }
        }
        builder
            .body(request.envelope(token))
            .map_err(|error| SourceEnd::Server(format!("cannot build the request: {error}")))
    }
}

impl LoginMethod {
    fn resembles(self, other: Self) -> bool {
        let offsets = self.token_offset.zip(other.token_offset);
        self.answers_challenge == other.answers_challenge
            && offsets.map_or(self.token_offset == other.token_offset, |(a, b)| a.abs_diff(b) < CLOCK_TOLERANCE)
    }
}

async fn exchange(
    connection: &mut HttpClientConnection,
    request: Request<String>,
) -> Result<Response<Vec<u8>>, SourceEnd> {
    let (head, mut body) = connection.sender.send_request(request).await.map_err(broken)?.into_parts();
    let mut bytes = Vec::new();
    while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
        match frame {
            Ok(frame) => bytes.extend(frame.data_ref().into_iter().flatten()),
            // Some cameras reset the connection after the response, or state a wrong length.
            Err(_) if !bytes.is_empty() => break,
            Err(error) => return Err(broken(error)),
        }
        if bytes.len() > XML_BYTES_MAX {
            return Err(SourceEnd::Server(XmlError::TooLarge.to_string()));
        }
    }
    Ok(Response::from_parts(head, bytes))
}

impl OnvifError {
    /// Whether the camera has understood the request, and does not take it in this form.
    pub(super) const fn is_refusal(&self) -> bool {
        matches!(self, Self::Fault(..) | Self::NotOnvif(..))
    }
}

impl From<OnvifError> for SourceEnd {
    fn from(error: OnvifError) -> Self {
        match error {
            OnvifError::Network(end) => end,
            OnvifError::Login(reason) => Self::Login(reason),
            error => Self::Server(error.to_string()),
        }
    }
}
