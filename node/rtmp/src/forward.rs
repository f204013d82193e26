//! Forwards a stream to another server over RTMP or RTMPS, as an encoder would publish it.

use std::convert::Infallible;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use weft_cluster::Subscription;
use weft_cluster::stream::Delivery;
use weft_proto::media::{Codec, Kind, Track, Tracks};
use weft_proto::rtmp::OutboundMessage;
use weft_proto::rtmp::amf0::{self, Value};
use weft_proto::rtmp::message::kind;
use weft_proto::rtmp::tag::{TagFormat, codec_support, on_metadata};
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd};
use weft_serve::io::worker::tcp::WriteQueue;

use super::chunks::{CHUNK_BYTES, chunked};
use super::client::{Client, StreamRequest};
use super::play::{FlvTrack, Player};
use super::server::RtmpServer;
use super::silence::Silence;
use super::url_parts::UrlParts;

impl ForwardClient for RtmpServer {
    /// RTMP has other audio codecs, but platforms take only AAC.
    fn accepts_audio(&self, codec: &Codec) -> bool {
        matches!(codec, Codec::Aac(_))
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
    let sent = || forward.tracks.iter().filter_map(|id| tracks.get(*id));
    // Old servers are only shown the newer features if the stream needs them.
    let is_enhanced = sent().any(|track| codec_support(&track.codec).is_some_and(|support| !support.plain));
    let request = StreamRequest { dialer: forward.dialer(), url: &url, publishes: true, is_enhanced };
    let mut client = forward.dialer().step("no answer to publish", Client::begin(request, &parts)).await?;

    let outputs = tracks.iter().map(|(id, track)| forward.tracks.contains(&id).then(|| FlvTrack::first(track)));
    let (egress, stream_id) = (server.egresses.of(subscription.stream()), client.stream_id);
    let player = Player::new(subscription, &forward.worker, egress, outputs.collect(), stream_id);
    let audio = sent().find(|track| track.kind() == Kind::Audio).map(|track| &track.codec);
    let mut writer = ForwardWriter { player, stream_id, silence: Silence::like(audio), has_metadata: false };
    loop {
        client.take()?;
        std::mem::take(&mut client.events).into_iter().try_for_each(|event| client.act(event))?;
        forward.flush(client.socket.writer(), &mut client.write_queue).await?;
        tokio::select! {
            biased;
            exchanged = client.exchange() => exchanged?,
            batch = forward.next_batch(&mut writer.player.reading) => {
                batch?.iter().for_each(|delivery| writer.send(delivery, &mut client.write_queue));
            }
        }
    }
}

/// Writes what a player gets, plus the metadata of a publisher, and silence whenever the stream has no AAC.
struct ForwardWriter {
    player: Player,
    stream_id: u32,
    silence: Option<Silence>,
    has_metadata: bool,
}

impl ForwardWriter {
    fn send(&mut self, delivery: &Delivery, queue: &mut WriteQueue) {
        let entry = &delivery.entry;
        // The picture's size may be unknown until the first unit.
        if !std::mem::replace(&mut self.has_metadata, true) {
            queue.push(message(kind::DATA, self.stream_id, self.metadata(&entry.tracks), 0));
        }
        let has_audio = first_aac(&entry.tracks).is_some();
        if let Some(silence) = self.silence.as_mut().filter(|silence| has_audio && silence.is_running()) {
            silence.stop();
            self.player.resend_configs();
        }
        // The first unit sets the connection's zero. After it, silence goes first, to keep the messages in order.
        if !has_audio && self.silence.as_ref().is_some_and(Silence::is_running) {
            self.send_silence(entry.dts_micros, queue);
        }
        let sent = self.player.send(delivery, queue);
        self.player.reading.subscription.count_sent(sent);
        if !has_audio && sent > 0 {
            self.send_silence(entry.dts_micros, queue);
        }
    }

    fn send_silence(&mut self, until_micros: i64, queue: &mut WriteQueue) {
        let Some(silence) = &mut self.silence else { return };
        let audio = |body: &Bytes, at| message(kind::AUDIO, self.stream_id, body.clone(), self.player.timestamp(at));
        let mut needs_header = !silence.is_running();
        while let Some(micros) = silence.next_due(until_micros) {
            if std::mem::take(&mut needs_header) {
                queue.push(audio(&silence.header, micros));
            }
            queue.push(audio(&silence.frame, micros));
        }
    }

    /// Publishers wrap `onMetaData` in `@setDataFrame`, which tells the server to keep it for its players.
    fn metadata(&self, tracks: &Tracks) -> Bytes {
        let is_video = |track: &&Track| track.kind() == Kind::Video && codec_support(&track.codec).is_some();
        let video = tracks.iter().map(|(_, track)| track).find(is_video);
        let audio = first_aac(tracks).or(self.silence.as_ref().map(|silence| &silence.track));
        let described = on_metadata(video.into_iter().chain(audio).map(|track| (TagFormat::First, track)));
        [amf0::write_all(&[Value::String("@setDataFrame".to_owned())]), described].concat().into()
    }
}

fn first_aac(tracks: &Tracks) -> Option<&Track> {
    tracks.iter().map(|(_, track)| track).find(|track| matches!(track.codec, Codec::Aac(_)))
}

fn message(kind: u8, stream_id: u32, payload: Bytes, timestamp: u32) -> Bytes {
    chunked(OutboundMessage { kind, stream_id, payload }, timestamp, CHUNK_BYTES)
}
