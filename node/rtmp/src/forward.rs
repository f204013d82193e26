//! Forwards a stream to another server over RTMP or RTMPS, as an encoder would publish it.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::time::{sleep, timeout};
use url::Url;
use weft_cluster::{Subscription, TrackTolerance};
use weft_proto::bitstream::aac::AudioSpecificConfig;
use weft_proto::media::Codec;
use weft_proto::rtmp::ClientEvent;
use weft_proto::rtmp::tag::codec_support;
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd};

use super::client::{Client, StreamRequest};
use super::forward_writer::ForwardWriter;
use super::play::{FlvTrack, Player};
use super::server::RtmpServer;
use super::url_parts::UrlParts;

/// When the stream has been silent for this long, the units that wait for the other track are sent.
const PAUSE: Duration = Duration::from_millis(700);

/// How long the server may take to accept the commands that end a stream.
const UNPUBLISH_TIMEOUT: Duration = Duration::from_millis(300);

impl ForwardClient for RtmpServer {
    /// RTMP has other audio codecs, but platforms take only AAC.
    fn accepts_audio(&self, codec: &Codec) -> bool {
        matches!(codec, Codec::Aac(_))
    }

    /// Platforms specify these rates, and some flag or refuse others.
    fn prefers_audio(&self, codec: &Codec) -> bool {
        let Codec::Aac(aac) = codec else { return false };
        let doubled = AudioSpecificConfig::parse(&aac.asc).ok().and_then(|config| config.extension_rate);
        matches!(doubled.unwrap_or(aac.sample_rate), 44_100 | 48_000)
    }

    fn tolerance(&self) -> TrackTolerance {
        TrackTolerance::Parameters
    }

    fn accepts_other(&self, codec: &Codec) -> bool {
        codec_support(codec).is_some()
    }

    fn is_multitrack(&self) -> bool {
        false
    }

    fn forward<'a>(
        &'a self,
        forward: &'a ForwardContext,
        subscription: Subscription,
    ) -> LocalBoxFuture<'a, ForwardEnd> {
        Box::pin(run(self, forward, subscription).map(|Err(end)| end))
    }
}

async fn run(
    server: &RtmpServer,
    forward: &ForwardContext,
    subscription: Subscription,
) -> Result<Infallible, ForwardEnd> {
    let invalid = || ForwardEnd::Server("invalid URL".into());
    let (url, parts) = UrlParts::of_destination(&forward.url).ok_or_else(invalid)?;
    let tracks = subscription.tracks().clone();
    // Old servers are only shown the newer features if the stream needs them.
    let mut sent = forward.tracks.iter().filter_map(|id| tracks.get(*id));
    let is_enhanced = sent.any(|track| codec_support(&track.codec).is_some_and(|support| !support.plain));
    let client = connect(forward, (&url, &parts), is_enhanced).await?;

    let outputs = tracks.iter().map(|(id, _)| forward.tracks.contains(&id).then_some(FlvTrack::FIRST));
    let egress = server.egresses.of(subscription.stream());
    let player = Player::new(subscription, &forward.worker, egress, outputs.collect(), client.stream_id);
    let writer = ForwardWriter::new(player.with_data(forward.data_forms));
    let mut sender = RtmpSender { forward, client, writer, url, parts, is_enhanced, is_moving: false };
    let Err(end) = sender.send().await;
    if forward.is_final(&end) {
        unpublish(forward, &mut sender.client).await;
    }
    Err(end)
}

async fn connect(
    forward: &ForwardContext,
    (url, parts): (&Url, &UrlParts),
    is_enhanced: bool,
) -> Result<Client, ForwardEnd> {
    let request = StreamRequest { dialer: forward.dialer(), url, publishes: true, is_enhanced };
    forward.dialer().step("no answer to publish", Client::begin(request, parts)).await
}

/// Tells the server that the stream has ended on purpose. If that fails, it still sees the connection close.
async fn unpublish(forward: &ForwardContext, client: &mut Client) {
    client.unpublish();
    let _ = timeout(UNPUBLISH_TIMEOUT, forward.flush(client.socket.writer(), &mut client.write_queue)).await;
}

struct RtmpSender<'a> {
    forward: &'a ForwardContext,
    client: Client,
    writer: ForwardWriter,
    url: Url,
    parts: UrlParts,
    is_enhanced: bool,
    /// The server has asked for a new connection to `url` (Enhanced RTMP v2, "Reconnect Request").
    is_moving: bool,
}

impl RtmpSender<'_> {
    async fn send(&mut self) -> Result<Infallible, ForwardEnd> {
        let forward = self.forward;
        loop {
            self.client.take()?;
            std::mem::take(&mut self.client.events).into_iter().try_for_each(|event| self.act(event))?;
            forward.flush(self.client.socket.writer(), &mut self.client.write_queue).await?;
            let is_paused = tokio::select! {
                biased;
                exchanged = self.client.exchange() => exchanged.map(|()| false)?,
                batch = forward.next_batch(&mut self.writer.player.reading) => {
                    batch?.iter().for_each(|delivery| self.writer.push(delivery));
                    false
                }
                () = sleep(PAUSE), if !self.writer.waiting.is_empty() => true,
            };
            while let Some(delivery) = self.writer.waiting.pop(is_paused) {
                if self.is_moving && delivery.entry.group_start {
                    self.reconnect().await?;
                }
                self.writer.send(&delivery, &mut self.client.write_queue);
            }
        }
    }

    fn act(&mut self, event: ClientEvent) -> Result<(), ForwardEnd> {
        let ClientEvent::Reconnect { tc_url } = event else { return self.client.act(event) };
        if let Some(tc_url) = tc_url {
            let refused =
                || ForwardEnd::Server("the server asked to reconnect to an invalid or unencrypted URL".into());
            (self.url, self.parts) = self.parts.moved(&self.url, &tc_url).ok_or_else(refused)?;
        }
        self.is_moving = true;
        Ok(())
    }

    /// The old stream ends first, because a server may refuse a second publisher. Units wait in the log meanwhile.
    async fn reconnect(&mut self) -> Result<(), ForwardEnd> {
        self.forward.flush(self.client.socket.writer(), &mut self.client.write_queue).await?;
        unpublish(self.forward, &mut self.client).await;
        self.client = connect(self.forward, (&self.url, &self.parts), self.is_enhanced).await?;
        self.writer.restart(self.client.stream_id);
        self.is_moving = false;
        Ok(())
    }
}
