//! WHEP sources: streams that this node pulls from another server over WebRTC.
//!
//! [`http`] does the signaling, [`peer`] wraps the `webrtc` crate's peer connection, [`codecs`] lists the offered
//! codecs, and [`ingest`] publishes the media. Everything runs on one worker. The connection has its own task there,
//! and passes its packets over a bounded channel.

pub(super) mod codecs;
pub(super) mod http;
mod ingest;
pub(super) mod peer;

use std::convert::Infallible;
use std::time::Duration;

use tracing::debug;
use url::Url;
use weft_proto::webrtc::description::{self, RemoteDescription};
use weft_serve::pull::{Dialer, PullContext, SourceEnd};

use self::http::{OfferResponse, SignalingClient};
use self::peer::ClientPeer;

/// Timeout for each teardown step.
const TEARDOWN_TIMEOUT: Duration = Duration::from_millis(300);

/// Pulls the stream until it ends, and returns the reason.
pub(super) async fn pull(pull: &PullContext) -> SourceEnd {
    match run(pull).await {
        Err(end) => end,
        Ok(never) => match never {},
    }
}

async fn run(pull: &PullContext) -> Result<Infallible, SourceEnd> {
    let url = over_http(&pull.url)?;
    let mut server = SignalingClient::new(pull.dialer(), &url, &pull.config.protocol_keys.text("whepBearerToken"));
    let ice_servers = server.ice_servers(&url).await?;
    let mut peer = ClientPeer::receiving(server.local(), ice_servers).await.map_err(failed)?;
    let gather_timeout = pull.config.protocol_keys.duration("whepSTUNGatherTimeout");
    let offer = tokio::select! {
        biased;
        () = pull.stop.cancelled() => return Err(SourceEnd::Stopped),
        offer = peer.offer(gather_timeout) => offer.map_err(failed)?,
    };
    let OfferResponse { sdp, resource } = server.offer(&url, &offer).await?;
    let ended = session(pull, &mut peer, &sdp).await;
    // Send DELETE first (RFC 9725 section 4.2): from a DTLS close alone, the server cannot tell that it was intended.
    if let Some(resource) = &resource {
        let _ = tokio::time::timeout(TEARDOWN_TIMEOUT, server.end(resource)).await;
    }
    let _ = tokio::time::timeout(TEARDOWN_TIMEOUT, peer.close()).await;
    ended
}

/// Runs the session once the answer has arrived.
async fn session(pull: &PullContext, peer: &mut ClientPeer, sdp: &[u8]) -> Result<Infallible, SourceEnd> {
    let timeout = pull.config.protocol_keys.duration("whepHandshakeTimeout");
    let answer = connect(Dialer { timeout, ..pull.dialer() }, peer, sdp).await?;
    debug!(path = %pull.path, "WebRTC source connected");
    let gathered = ingest::gather(pull, peer, &answer).await?;
    ingest::publish(pull, peer, gathered).await
}

/// Applies the server's answer and waits for the handshake.
pub(super) async fn connect(
    dialer: Dialer<'_>,
    peer: &mut ClientPeer,
    sdp: &[u8],
) -> Result<RemoteDescription, SourceEnd> {
    let answer = description::parse(sdp).map_err(|error| SourceEnd::Server(format!("the server's answer: {error}")))?;
    let text = String::from_utf8_lossy(sdp).into_owned();
    peer.answer(text).await.map_err(|error| SourceEnd::Server(format!("the server's answer: {error}")))?;
    let connected = async {
        let failed = || SourceEnd::Server("the ICE or DTLS handshake with the server failed".into());
        peer.connected().await.then_some(answer).ok_or_else(failed)
    };
    dialer.step("ICE did not reach the server's UDP port", connected).await
}

/// Maps `whep://` and `whip://` to `http://`, and `wheps://` and `whips://` to `https://`.
pub(super) fn over_http(url: &str) -> Result<Url, SourceEnd> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let scheme = if scheme.ends_with('s') { "https" } else { "http" };
    Url::parse(&format!("{scheme}://{rest}")).map_err(|error| SourceEnd::Server(format!("invalid URL: {error}")))
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes it by value")]
pub(super) fn failed(error: webrtc::error::Error) -> SourceEnd {
    SourceEnd::Server(format!("cannot create the SDP offer: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whep_schemes_map_to_http() {
        let of = |url: &str| over_http(url).map(|url| url.to_string()).unwrap_or_default();
        assert_eq!(of("whep://me:x@host:8889/cam/whep?a=b"), "http://me:x@host:8889/cam/whep?a=b");
        assert_eq!(of("wheps://host/cam/whep"), "https://host/cam/whep");
        assert_eq!(of("whep://"), "");
    }
}
