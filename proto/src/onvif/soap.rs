//! SOAP 1.2 envelopes, with the login of WS-Security and the headers of WS-Addressing.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quick_xml::escape::escape;
use sha1::{Digest as _, Sha1};

use super::shown;
use super::xml::{XmlElement, XmlError, local};
use crate::time::{CivilTime, WallClock};

pub(super) const ENVELOPE: &str = "http://www.w3.org/2003/05/soap-envelope";
pub(super) const ADDRESSING: &str = "http://www.w3.org/2005/08/addressing";

/// The namespace of ONVIF's types.
pub(super) const SCHEMA: &str = "http://www.onvif.org/ver10/schema";

const SECURITY: &str = "http://docs.oasis-open.org/wss/2004/01/oasis-200401-wss";

/// A call of one operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SoapRequest {
    /// The name of the operation.
    pub operation: &'static str,
    pub(super) action: String,
    /// The headers of WS-Addressing, which only the event service needs.
    pub(super) headers: String,
    body: String,
}

/// A login whose password is sent as a digest (WS-Security UsernameToken Profile 1.1).
#[derive(Clone, Copy)]
pub struct UsernameToken<'a> {
    /// The user.
    pub user: &'a str,
    /// The password.
    pub password: &'a str,
    /// Random bytes.
    pub nonce: [u8; 16],
    /// The time by the camera's clock.
    pub created: WallClock,
}

/// A response that is no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SoapError {
    /// It cannot be parsed.
    #[error(transparent)]
    Xml(#[from] XmlError),
    /// It is XML of another kind.
    #[error("the response is not SOAP")]
    NotSoap,
    /// The camera reports an error.
    #[error("{}", if .0.reason.is_empty() { &.0.code } else { &.0.reason })]
    Fault(SoapFault),
}

/// An error that a camera reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SoapFault {
    /// The most specific code, such as `NotAuthorized`.
    pub code: String,
    /// The camera's words.
    pub reason: String,
}

impl SoapRequest {
    /// `content` may use the prefixes `m` for `namespace` and `tt` for [`SCHEMA`].
    pub(super) fn new(namespace: &str, operation: &'static str, content: &str) -> Self {
        let body = format!(r#"<m:{operation} xmlns:m="{namespace}" xmlns:tt="{SCHEMA}">{content}</m:{operation}>"#);
        Self { operation, action: format!("{namespace}/{operation}"), headers: String::new(), body }
    }

    /// The value of `Content-Type`.
    pub fn content_type(&self) -> String {
        format!(r#"application/soap+xml; charset=utf-8; action="{}""#, self.action)
    }

    /// The body of the HTTP request. `id` is a new UUID.
    pub fn envelope(&self, token: Option<UsernameToken<'_>>, id: &str) -> String {
        let mut headers = token.map(UsernameToken::header).unwrap_or_default() + &self.headers;
        if !self.headers.is_empty() {
            headers += &format!(r#"<a:MessageID xmlns:a="{ADDRESSING}">urn:uuid:{id}</a:MessageID>"#);
        }
        let header = if headers.is_empty() { headers } else { format!("<s:Header>{headers}</s:Header>") };
        format!(
            r#"<?xml version="1.0" encoding="UTF-8"?><s:Envelope xmlns:s="{ENVELOPE}">{header}<s:Body>{}</s:Body></s:Envelope>"#,
            self.body
        )
    }
}

impl UsernameToken<'_> {
    fn header(self) -> String {
        let CivilTime { year, month, day, hour, minute, second, .. } = CivilTime::in_utc(self.created);
        let created = format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z");
        let digest = Sha1::new().chain_update(self.nonce).chain_update(&created).chain_update(self.password).finalize();
        let user = escape(self.user);
        let digest = STANDARD.encode(digest);
        let nonce = STANDARD.encode(self.nonce);
        [
            format!(r#"<wsse:Security xmlns:wsse="{SECURITY}-wssecurity-secext-1.0.xsd""#),
            format!(r#" xmlns:wsu="{SECURITY}-wssecurity-utility-1.0.xsd">"#),
            format!("<wsse:UsernameToken><wsse:Username>{user}</wsse:Username>"),
            format!(
                r#"<wsse:Password Type="{SECURITY}-username-token-profile-1.0#PasswordDigest">{digest}</wsse:Password>"#
            ),
            format!(
                r#"<wsse:Nonce EncodingType="{SECURITY}-soap-message-security-1.0#Base64Binary">{nonce}</wsse:Nonce>"#
            ),
            format!("<wsu:Created>{created}</wsu:Created></wsse:UsernameToken></wsse:Security>"),
        ]
        .concat()
    }
}

/// Returns the element in the body of a response. An empty body, which some cameras send for success, gives an empty one.
pub fn read_response(bytes: &[u8]) -> Result<XmlElement, SoapError> {
    let mut envelope = XmlElement::parse(bytes)?;
    let body = core::mem::take(&mut envelope.children).into_iter().find(|child| child.name() == "Body");
    let mut body = body.filter(|_| envelope.name() == "Envelope").ok_or(SoapError::NotSoap)?;
    let mut content = core::mem::take(&mut body.children).into_iter().next().unwrap_or_default();
    if content.name() == "Fault" {
        return Err(SoapError::Fault(SoapFault::read(&content)));
    }
    content.inherit(body);
    content.inherit(envelope);
    Ok(content)
}

impl SoapFault {
    /// Reads a fault of SOAP 1.2 or 1.1.
    fn read(fault: &XmlElement) -> Self {
        let codes = core::iter::successors(fault.child("Code"), |code| code.child("Subcode"));
        let code = codes.filter_map(|code| code.find_text("Value")).last().or_else(|| fault.find_text("faultcode"));
        let reason = fault.find_text("Text").or_else(|| fault.find_text("faultstring"));
        Self { code: shown(local(code.unwrap_or("Fault"))), reason: shown(reason.unwrap_or_default()) }
    }

    /// Whether the login is refused.
    pub fn is_login(&self) -> bool {
        self.mentions(&["authoriz", "authentic", "security", "password", "messageexpired"])
            || self.is_locked() && self.mentions(&["account", "login"])
    }

    /// Whether the camera says that it has locked the client out.
    pub fn is_locked(&self) -> bool {
        self.has_word(&["lock", "locked", "lockout", "blocked"])
    }

    /// Whether the camera blames the time of the login.
    pub fn is_clock(&self) -> bool {
        let names_time = self.mentions(&["expired", "timestamp", "clock", "created"]) || self.has_word(&["time"]);
        self.is_login() && !self.is_locked() && names_time
    }

    fn has_word(&self, words: &[&str]) -> bool {
        let text = format!("{} {}", self.code, self.reason).to_ascii_lowercase();
        text.split(|char: char| !char.is_ascii_alphabetic()).any(|word| words.contains(&word))
    }

    fn mentions(&self, words: &[&str]) -> bool {
        let text = format!("{} {}", self.code, self.reason).to_ascii_lowercase();
        words.iter().any(|word| text.contains(word))
    }
}
