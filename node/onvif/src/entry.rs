//! Finds the port of a device service, and reads its clock. No login is sent meanwhile.

use std::io::ErrorKind;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;
use url::Url;
use weft_proto::onvif::{SoapRequest, device};
use weft_serve::pull::SourceStatus;

use crate::error::OnvifError;
use crate::transport::{NO_CONNECTION, SoapCall, SoapCredentials, SoapReply, SoapTransport, at_host};

/// The ports that are tried if the URL names none.
const USUAL_PORTS: [u16; 6] = [80, 8000, 8080, 8899, 2020, 5000];

/// How long a silent port delays the next: the first, and a later one. A router may have another camera on the next.
const FIRST_HEAD_START: Duration = Duration::from_secs(3);
const HEAD_START: Duration = Duration::from_millis(500);

const SWITCHED_OFF: &str = "ONVIF is switched off in the camera, or uses another port";

/// A device service.
pub(crate) struct DeviceEntry {
    pub(crate) url: Url,
    /// A reply that has SOAP, or asks for a login.
    pub(crate) reply: SoapReply,
}

/// Tries ports until one answers with SOAP, beginning with the `known` one.
pub(crate) async fn find(
    transport: &SoapTransport,
    source: &Url,
    known: Option<&Url>,
    status: Option<&SourceStatus>,
) -> Result<DeviceEntry, OnvifError> {
    let mut urls = candidates(source)?;
    urls.sort_by_key(|url| Some(url) != known);
    let is_search = urls.len() > 1;
    let mut waiting = urls.into_iter().enumerate();
    let mut probes = FuturesUnordered::new();
    let mut guarded = Vec::new();
    let mut failure = OnvifError::Other(SWITCHED_OFF.into());
    loop {
        let mut head_start = HEAD_START;
        if let Some((position, url)) = waiting.next() {
            if position == 0 {
                head_start = FIRST_HEAD_START;
            }
            probes.push(
                async move { (position, probe(transport, url, if position == 0 { status } else { None }).await) },
            );
        }
        let Ok(next) = timeout(head_start, probes.next()).await else { continue };
        let Some((position, result)) = next else { break };
        match result {
            Ok(entry) if entry.reply.is_soap() || !is_search || Some(&entry.url) == known => return Ok(entry),
            Ok(entry) => guarded.push((position, entry)),
            Err(error @ OnvifError::Connect { kind, .. }) if position == 0 && kind != ErrorKind::ConnectionRefused => {
                return Err(error);
            }
            Err(error) if position == 0 => failure = explained(error),
            Err(_) => {}
        }
    }
    // Some cameras say nothing before a login, but so does any web page, which must not get the password in clear.
    let is_basic = |entry: &DeviceEntry| entry.reply.challenge.as_ref().is_some_and(|challenge| challenge.is_basic());
    match guarded.into_iter().min_by_key(|(position, entry)| (is_basic(entry), *position)) {
        Some((_, entry)) if is_basic(&entry) => {
            let port = entry.url.port_or_known_default().unwrap_or_default();
            Err(OnvifError::Other(format!(
                "{SWITCHED_OFF} (port {port} asks for a Basic login: name it in `source` if it has ONVIF)"
            )))
        }
        Some((_, entry)) => Ok(entry),
        None => Err(failure),
    }
}

/// Fails unless the server speaks SOAP or asks for a login.
pub(crate) async fn probe(
    transport: &SoapTransport,
    url: Url,
    status: Option<&SourceStatus>,
) -> Result<DeviceEntry, OnvifError> {
    let ask = async |request: SoapRequest, timeout| {
        transport.post(SoapCall { url: &url, request: &request, timeout }, SoapCredentials::default(), status).await
    };
    let reply = match ask(device::get_time(), transport.brief_timeout()).await {
        Ok(reply) if reply.is_soap() => reply,
        Err(error @ (OnvifError::Connect { .. } | OnvifError::TimedOut(NO_CONNECTION) | OnvifError::Other(_))) => {
            return Err(error);
        }
        // Sricam hangs up when it is asked for the time, and others answer with an HTTP error.
        first => match (ask(device::get_capabilities(), transport.timeout).await, first) {
            (Ok(reply), _) | (_, Ok(reply)) if reply.is_soap() || reply.wants_login() => reply,
            (second, _) => return Err(second?.error()),
        },
    };
    Ok(DeviceEntry { url, reply })
}

fn candidates(source: &Url) -> Result<Vec<Url>, OnvifError> {
    let scheme = if source.scheme() == "onvifs" { "https" } else { "http" };
    let target = if source.path().len() > 1 { source.path() } else { device::ENTRY_POINT };
    let ports = match source.port() {
        Some(port) => vec![port],
        None if scheme == "https" => vec![443],
        None => USUAL_PORTS.into(),
    };
    ports.into_iter().map(|port| at_host(scheme, source, port, target)).collect()
}

fn explained(error: OnvifError) -> OnvifError {
    match error {
        OnvifError::Connect { host, kind, .. } => {
            OnvifError::Connect { host, kind, message: format!("connection refused: {SWITCHED_OFF}") }
        }
        error if error.is_refusal() => OnvifError::Other(format!("{SWITCHED_OFF} ({error})")),
        error => error,
    }
}
