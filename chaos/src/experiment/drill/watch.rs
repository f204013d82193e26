//! Reads a live path as a client, to see which camera it shows.

use std::fmt;
use std::time::Instant;

use super::machines::{CLIENT_TIMEOUT, Listener};
use super::site::{Credential, DrillSite};
use crate::experiment::Result;
use crate::probe::ProbeError;
use crate::probe::protocol::{self, RtcpMode, Transport, Url};
use crate::probe::reader::SingleReader;
use crate::probe::trust::Trust;

#[derive(Clone, Copy)]
pub(super) enum LiveProtocol {
    Rtsp,
    Moq,
}

impl fmt::Display for LiveProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rtsp => "RTSP",
            Self::Moq => "MoQ",
        })
    }
}

impl DrillSite<'_> {
    /// The last release has no MoQ.
    pub(super) fn live_protocols(&self, node: &str) -> &'static [LiveProtocol] {
        if self.model.old_nodes.contains(node) {
            &[LiveProtocol::Rtsp]
        } else {
            &[LiveProtocol::Rtsp, LiveProtocol::Moq]
        }
    }

    /// Waits for a frame from `since` on, and returns its camera. `None` if the client is not let in.
    pub(super) fn watch(
        &self,
        node: &str,
        protocol: LiveProtocol,
        client: &Credential,
        path: &str,
        since: u32,
    ) -> Result<Option<u16>> {
        let url = self.live_url(node, protocol, client, path)?;
        let mut reader = match protocol::read(&url, Transport::Tcp, RtcpMode::Plain).and_then(SingleReader::new) {
            Err(ProbeError::Refused { status: 401, .. } | ProbeError::Unauthorized { .. }) => return Ok(None),
            reader => reader.map_err(|error| error.to_string())?,
        };
        let begun = Instant::now();
        while let Some(frames) = reader.read()
            && begun.elapsed() < CLIENT_TIMEOUT
        {
            if let Some(frame) = frames.iter().find(|frame| frame.stamp.seq >= since) {
                return Ok(Some(frame.stamp.path));
            }
        }
        Err(format!("{path} on node {node} sends no frame over {protocol}"))
    }

    fn live_url(&self, node: &str, protocol: LiveProtocol, client: &Credential, path: &str) -> Result<Url> {
        let (scheme, listener, tls) = match protocol {
            LiveProtocol::Rtsp => ("rtsp", Listener::Rtsp, None),
            LiveProtocol::Moq => ("moqt", Listener::Moq, Some(self.pin_certificate(node)?)),
        };
        let (login, query) = self.present(client);
        let url = format!("{scheme}://{}/{path}{query}", self.machines.address(node, listener));
        let url = url.parse::<Url>().map_err(|error| error.to_string())?;
        Ok(Url { user: login.map(str::to_owned), tls, ..url })
    }

    /// A node makes a new certificate at each start, so this asks for its fingerprint as moq-dev's clients do.
    fn pin_certificate(&self, node: &str) -> Result<Trust> {
        let fingerprint = self.machines.client(node, Listener::MoqWeb, None)?.text("/certificate.sha256")?;
        Trust::of_fingerprint(&fingerprint).ok_or_else(|| format!("node {node} has the fingerprint {fingerprint:?}"))
    }
}
