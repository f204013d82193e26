//! Forwards a stream to another server over RTSP or RTSPS, directly or through a tunnel. Media is interleaved on the
//! connection, so TLS protects it.

use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, sleep_until};
use weft_cluster::Subscription;
use weft_media::egress::rtp_reader::RtpReader;
use weft_proto::media::{Codec, Track, TrackId, Tracks};
use weft_proto::rtsp::{Channels, LowerTransport, Mode, Request, Response, Transport};
use weft_proto::sdp::{self, WriteDelivery, WriteParams};
use weft_serve::forward::{ForwardClient, ForwardContext, ForwardEnd};
use weft_serve::session::reading::Reading;
use weft_serve::session::registry::SessionCounters;

use super::data_track;
use super::play::Player;
use super::send::{MediaTransport, PacketSender};
use super::server::RtspServer;
use super::source::client::Client;

/// The interval of sender reports, from which the server aligns the tracks.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

impl ForwardClient for RtspServer {
    fn accepts_audio(&self, codec: &Codec) -> bool {
        sdp::is_described(codec)
    }

    fn accepts_other(&self, codec: &Codec) -> bool {
        sdp::is_described(codec)
    }

    fn is_multitrack(&self) -> bool {
        true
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
    server: &RtspServer,
    forward: &ForwardContext,
    subscription: Subscription,
) -> Result<Infallible, ForwardEnd> {
    let mut client = Client::connect_to_destination(forward.dialer(), &forward.url).await?;
    let tracks = subscription.tracks().clone();
    let channels = record(forward, &mut client, &tracks).await?;

    let stream = subscription.stream();
    let egress = server.egresses.of(stream, &tracks, server.settings.load().packet_bytes_max);
    let setup = |id, track: &Track| {
        let (_, channel) = channels.iter().find(|(set_up, _)| *set_up == id)?;
        Some((*channel, sdp::payload_type(id, track)))
    };
    let mut reader = RtpReader::with_setup(egress, &tracks, stream.zero(), setup);
    if let Some((_, channel)) = channels.iter().find(|(id, _)| *id == data_track::id_after(&tracks)) {
        reader.add_own_track(*channel, data_track::payload_type_after(&tracks));
    }
    let reading = Reading::for_rtp(subscription, &forward.worker);
    let mut player = Player::new(reading, PacketSender::new(reader, MediaTransport::Interleaved, Rc::default()));
    let Err(end) = send(forward, &mut client, &mut player).await;
    if forward.is_final(&end) {
        let teardown = client.machine.teardown();
        client.send(&teardown);
        let (writer, queue) = client.link.output();
        // If the write fails, the server still sees the connection close.
        let _ = forward.flush(writer, queue).await;
    }
    Err(end)
}

/// Announces the tracks and starts the session. Returns each track's RTP channel.
async fn record(
    forward: &ForwardContext,
    client: &mut Client,
    tracks: &Tracks,
) -> Result<Vec<(TrackId, u8)>, ForwardEnd> {
    let delivery = WriteDelivery::Unicast(Ipv4Addr::UNSPECIFIED.into());
    let listed = data_track::added_to(tracks, forward.data_forms.has_json);
    let mut sent = forward.tracks.clone();
    sent.extend(listed.iter().skip(tracks.len()).map(|(id, _)| id));
    let description =
        sdp::write_some(&WriteParams { title: "", tracks: &listed, delivery }, |id| sent.contains(&id), |_| None);
    let announce = client.machine.announce(description);
    ask(forward, client, "no answer to ANNOUNCE", announce).await?;
    let mut channels = Vec::new();
    for id in &sent {
        // With these channels, the shared packets are sent unchanged.
        let wanted = Channels { rtp: id.0 * 2, rtcp: id.0 * 2 + 1 };
        let (lower, mode) = (LowerTransport::Tcp, Some(Mode::Record));
        let transport = Transport { lower, mode, interleaved: Some(wanted), ..Transport::default() };
        let setup = client.machine.setup(&format!("trackID={}", id.0), &transport);
        let response = ask(forward, client, "no answer to SETUP", setup).await?;
        let granted = response.headers.get("Transport").and_then(|header| Transport::parse(header)?.interleaved);
        // RTCP takes the next channel, so there must be one.
        channels.push((*id, granted.filter(|granted| granted.rtp < u8::MAX).unwrap_or(wanted).rtp));
    }
    let record = client.machine.record();
    ask(forward, client, "no answer to RECORD", record).await?;
    Ok(channels)
}

async fn ask(
    forward: &ForwardContext,
    client: &mut Client,
    what: &'static str,
    request: Request,
) -> Result<Response, ForwardEnd> {
    forward.dialer().step(what, client.ask(request)).await.map_err(|failed| failed.end)
}

async fn send(forward: &ForwardContext, client: &mut Client, player: &mut Player) -> Result<Infallible, ForwardEnd> {
    let counters = SessionCounters::default();
    let (mut report_at, mut keep_alive_at) = (Instant::now() + REPORT_INTERVAL, client.keep_alive_at());
    loop {
        client.ignore_input()?;
        let (writer, queue) = client.link.output();
        forward.flush(writer, queue).await?;
        tokio::select! {
            biased;
            () = sleep_until(report_at) => {
                player.sender.send_reports(client.link.output().1, &counters);
                report_at = Instant::now() + REPORT_INTERVAL;
            }
            () = sleep_until(keep_alive_at) => {
                let options = client.machine.options();
                client.send(&options);
                keep_alive_at = client.keep_alive_at();
            }
            exchanged = client.exchange() => exchanged?,
            batch = forward.next_batch(&mut player.reading) => player.send_batch(batch?, client.link.output().1, &counters),
        }
    }
}
