//! Posts one SOAP request and reads its response.
//!
//! Every request goes to the configured host, whatever the camera reports, and no redirect is followed.

use std::net::SocketAddr;
use std::time::Duration;

use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, DATE, HeaderValue};
use hyper::{Method, StatusCode};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use url::Url;
use uuid::Uuid;
use weft_cluster::Clock;
use weft_proto::challenge::HttpChallenge;
use weft_proto::limits::XML_BYTES_MAX;
use weft_proto::onvif::{SoapError, SoapFault, SoapRequest, UsernameToken, XmlElement, device, read_response};
use weft_proto::time::WallClock;
use weft_serve::pull::http::{self, SourceHttpClient};
use weft_serve::pull::{Dialer, PullContext, SourceEnd, SourceStatus};

use crate::error::OnvifError;

/// The longest wait for a request that Weft can do without.
const BRIEF_TIMEOUT: Duration = Duration::from_secs(5);

/// The settings of the connections to one device.
pub(crate) struct SoapTransport {
    pub(crate) timeout: Duration,
    pub(crate) clock: Clock,
    /// The local and the remote address of the latest connection.
    pub(crate) addresses: Mutex<Option<(SocketAddr, SocketAddr)>>,
    fingerprint: Option<[u8; 32]>,
}

/// A request with its destination.
#[derive(Clone, Copy)]
pub(crate) struct SoapCall<'a> {
    pub(crate) url: &'a Url,
    pub(crate) request: &'a SoapRequest,
    pub(crate) timeout: Duration,
}

/// The login of one request. The default has none.
#[derive(Default)]
pub(crate) struct SoapCredentials<'a> {
    pub(crate) token: Option<UsernameToken<'a>>,
    pub(crate) authorization: Option<HeaderValue>,
}

/// An HTTP response, with or without SOAP.
pub(crate) struct SoapReply {
    operation: &'static str,
    status: StatusCode,
    pub(crate) challenge: Option<HttpChallenge>,
    pub(crate) content: Result<XmlElement, SoapError>,
    date: Option<WallClock>,
    received: WallClock,
}

impl SoapTransport {
    pub(crate) fn new(pull: &PullContext) -> Self {
        Self {
            timeout: pull.read_timeout,
            clock: pull.fabric.clock(),
            addresses: Mutex::default(),
            fingerprint: pull.config.fingerprint,
        }
    }

    /// The timeout for a request that Weft can do without.
    pub(crate) fn brief_timeout(&self) -> Duration {
        self.timeout.min(BRIEF_TIMEOUT)
    }

    /// `status` learns whether the host can be reached.
    pub(crate) async fn post(
        &self,
        SoapCall { url, request, timeout }: SoapCall<'_>,
        credentials: SoapCredentials<'_>,
        status: Option<&SourceStatus>,
    ) -> Result<SoapReply, OnvifError> {
        let stop = &CancellationToken::new();
        let dialer =
            Dialer { fingerprint: self.fingerprint, fingerprint_key: "sourceFingerprint", timeout, stop, status };
        // Cameras handle persistent connections badly.
        let mut head =
            http::request(&Method::POST, url).header(CONTENT_TYPE, request.content_type()).header(CONNECTION, "close");
        if let Some(authorization) = credentials.authorization {
            head = head.header(AUTHORIZATION, authorization);
        }
        let envelope = request.envelope(credentials.token, &Uuid::new_v4().to_string());
        let mut client = SourceHttpClient::with_title_case();
        let mut bytes = Vec::new();
        let exchange = async {
            let (head, body) = client.send(dialer, url, head, envelope).await?.into_parts();
            match http::read_body(body, &mut bytes, XML_BYTES_MAX).await {
                // Some cameras reset the connection after the response, or state a wrong length.
                Err(SourceEnd::Broken(_)) if !bytes.is_empty() || !head.status.is_success() => Ok(head),
                read => read.map(|()| head),
            }
        };
        let head = match dialer.step("no answer to an ONVIF request", exchange).await {
            Err(SourceEnd::TimedOut(_)) if client.addresses().is_none() => {
                return Err(OnvifError::TimedOut(NO_CONNECTION));
            }
            head => head?,
        };
        *self.addresses.lock() = client.addresses();
        Ok(SoapReply {
            operation: request.operation,
            status: head.status,
            challenge: http::challenge(&head.headers),
            content: read_response(&bytes),
            date: head.headers.get(DATE).and_then(|date| device::read_http_date(date.to_str().ok()?)),
            received: self.clock.wall(),
        })
    }
}

/// The message for a connection timeout.
pub(crate) const NO_CONNECTION: &str = "no connection";

impl SoapReply {
    pub(crate) const fn fault(&self) -> Option<&SoapFault> {
        if let Err(SoapError::Fault(fault)) = &self.content { Some(fault) } else { None }
    }

    pub(crate) const fn is_soap(&self) -> bool {
        self.content.is_ok() || self.fault().is_some()
    }

    pub(crate) fn wants_login(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED || self.fault().is_some_and(SoapFault::is_login)
    }

    /// How far the camera's clock is ahead, in microseconds: by the time in the body, or else by the `Date` header.
    pub(crate) fn clock_offset(&self) -> Option<i64> {
        let time = self.content.as_ref().ok().and_then(device::read_time).or(self.date)?;
        Some(time.unix_micros() - self.received.unix_micros())
    }

    pub(crate) fn into_result(self) -> Result<XmlElement, OnvifError> {
        match self.content {
            Ok(content) if self.status.is_success() => Ok(content),
            _ => Err(self.error()),
        }
    }

    /// Describes a reply that is no result.
    pub(crate) fn error(&self) -> OnvifError {
        let operation = self.operation;
        let status = self.status.as_u16();
        OnvifError::Refused(match self.content.as_ref().err().unwrap_or(&SoapError::NotSoap) {
            fault @ SoapError::Fault(_) => format!("the camera refused {operation}: {fault}"),
            other => {
                format!("the camera answered {operation} with HTTP status {status}, and no ONVIF response: {other}")
            }
        })
    }
}

/// A URL on the host of another. `target` begins with `/`, so it cannot change the host.
pub(crate) fn at_host(scheme: &str, other: &Url, port: u16, target: &str) -> Result<Url, OnvifError> {
    Url::parse(&format!("{scheme}://{}:{port}{target}", other.host_str().unwrap_or_default()))
        .map_err(OnvifError::invalid_url)
}
