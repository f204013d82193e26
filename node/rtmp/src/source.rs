//! RTMP and RTMPS sources: streams that this node pulls from another server.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::json;
use url::Url;
use weft_cluster::path::PublisherEvent;
use weft_media::ingress::flv::{ColorRegistry, FlvIngress};
use weft_proto::rtmp::ClientEvent;
use weft_proto::time::Now;
use weft_serve::pull::{PullContext, SourceEnd, flv};
use weft_serve::session::registry::SessionCounters;

use super::client::{Client, StreamRequest};
use super::url_parts::UrlParts;

/// How often the read timeout is checked.
const TICK: Duration = Duration::from_secs(1);

/// Pulls the stream until it ends, and returns the reason.
pub(super) async fn pull(pull: &PullContext, colors: &Arc<ColorRegistry>) -> SourceEnd {
    let url = Url::parse(&pull.url).ok();
    let Some((url, parts)) = url.as_ref().and_then(|url| Some((url, UrlParts::of(url)?))) else {
        return SourceEnd::Server("invalid URL".into());
    };
    let request = StreamRequest { dialer: pull.dialer(), url, publishes: false, is_enhanced: true };
    match pull.step("no answer to play", Client::begin(request, &parts)).await {
        Ok(mut client) => client.receive(pull, colors).await,
        Err(end) => end,
    }
}

impl Client {
    async fn receive(&mut self, pull: &PullContext, colors: &Arc<ColorRegistry>) -> SourceEnd {
        let clock = pull.fabric.clock();
        let mut publishing = FlvIngress::new(pull.path.clone(), pull.info(), None, colors, clock.now());
        let mut heard_at = clock.now();
        let counters = self.describe(pull);
        loop {
            counters.inbound_bytes.store(self.received, Ordering::Relaxed);
            counters.outbound_bytes.store(self.write_queue.written(), Ordering::Relaxed);
            if let Err(end) = self.feed(pull, &mut publishing, clock.now()).await {
                return end;
            }
            let tick = clock.now().after(TICK);
            let due = publishing.next_timeout().map_or(tick, |due| due.min(tick));
            let due = tokio::time::Instant::now() + due.since(clock.now());
            let event = async {
                match publishing.publication() {
                    Some(publication) => publication.event().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = pull.stop.cancelled() => return SourceEnd::Stopped,
                event = event => {
                    if let PublisherEvent::Ended(reason) = event {
                        return SourceEnd::Fabric(reason);
                    }
                }
                exchanged = self.exchange() => {
                    if let Err(end) = exchanged {
                        return end;
                    }
                    heard_at = clock.now();
                }
                () = tokio::time::sleep_until(due) => {
                    if clock.now().since(heard_at) > pull.read_timeout {
                        return SourceEnd::TimedOut("no media");
                    }
                }
            }
        }
    }

    /// Shows the connection in the API, and returns its counters.
    fn describe(&self, pull: &PullContext) -> Arc<SessionCounters> {
        let server = self.socket.addresses().map(|(_, server)| server.to_string()).unwrap_or_default();
        let counters = Arc::new(SessionCounters::default());
        let shown = counters.clone();
        pull.record.describe_connection(move || {
            let SessionCounters { inbound_bytes, outbound_bytes, .. } = shown.snapshot();
            json!({"remoteAddr": server, "inboundBytes": inbound_bytes, "outboundBytes": outbound_bytes})
        });
        counters
    }

    /// Publishes the media received so far, even if the end of the stream or an error follows it.
    async fn feed(&mut self, pull: &PullContext, publishing: &mut FlvIngress, now: Now) -> Result<(), SourceEnd> {
        let taken = self.take();
        let handled = std::mem::take(&mut self.events).into_iter().try_for_each(|event| {
            let ClientEvent::Media(media) = event else { return self.act(event) };
            publishing.media(media, now);
            Ok(())
        });
        flv::advance(pull, publishing, now).await?;
        handled.and(taken)
    }
}
