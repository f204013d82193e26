//! Publishes MPEG-TS or FLV from an endless response or a pipe. Media is passed on as it arrives.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};
use weft_cluster::Publication;
use weft_media::ingress::flv::FlvIngress;
use weft_media::ingress::ts::TsIngress;
use weft_proto::flv::FlvReader;
use weft_proto::time::Now;

use super::{PullContext, SourceEnd, flv, publication_end};

/// A source's input.
pub trait ByteStream {
    /// Returns the next bytes, or `None` at the end. Fails on the read timeout, or when the source is stopped. Cancel safe.
    fn next(&mut self, pull: &PullContext) -> impl Future<Output = Result<Option<Bytes>, SourceEnd>>;
}

/// Publishes a transport stream that has begun with `first`, and returns the reason it ended.
pub async fn publish_ts(pull: &PullContext, input: &mut impl ByteStream, first: &[u8]) -> SourceEnd {
    let clock = pull.fabric.clock();
    let mut ingress = TsIngress::new(pull.path.clone(), &pull.config.protocol_keys, clock.now());
    ingress.push(first, clock.now());
    let Err(end) = receive_ts(pull, input, &mut ingress).await;
    ingress.finish(clock.now());
    end
}

/// Publishes an FLV stream that has begun with `first`.
pub async fn publish_flv(
    pull: &PullContext,
    input: &mut impl ByteStream,
    first: &[u8],
) -> Result<Infallible, SourceEnd> {
    let clock = pull.fabric.clock();
    let mut ingress = FlvIngress::new(pull.path.clone(), pull.info(), None, &Arc::default(), clock.now());
    let mut reader = FlvReader::default();
    reader.push(first);
    loop {
        let now = clock.now();
        while let Some(message) = reader.next_message().map_err(|error| SourceEnd::Server(error.to_string()))? {
            ingress.media(message, now);
        }
        flv::advance(pull, &mut ingress, now).await?;

        let due = ingress.next_timeout();
        if ingress.waits_since().is_some_and(|since| now.since(since) > pull.read_timeout) {
            return Err(SourceEnd::TimedOut("no track with a supported codec"));
        }
        reader.push(&next_until(pull, input, ingress.publication(), due).await?);
    }
}

async fn receive_ts(
    pull: &PullContext,
    input: &mut impl ByteStream,
    ingress: &mut TsIngress,
) -> Result<Infallible, SourceEnd> {
    let clock = pull.fabric.clock();
    loop {
        let now = clock.now();
        while let Some(tracks) = ingress.advance(now)? {
            ingress.begin(pull.claim(tracks).await?);
        }

        // Padding keeps a connection alive that carries nothing else.
        if now.since(ingress.last_media()) > pull.read_timeout {
            let cause = if ingress.is_scrambled() { "the program is scrambled" } else { "no media" };
            return Err(SourceEnd::TimedOut(cause));
        }
        let due = ingress.next_timeout();
        let bytes = next_until(pull, input, ingress.publication(), due).await?;
        ingress.push(&bytes, clock.now());
    }
}

/// Returns the next bytes, or none at `due`.
async fn next_until(
    pull: &PullContext,
    input: &mut impl ByteStream,
    publication: Option<&mut Publication>,
    due: Option<Now>,
) -> Result<Bytes, SourceEnd> {
    let clock = pull.fabric.clock();
    // An ingress that has no usable track at its deadline keeps reporting it.
    let due = due.filter(|due| *due > clock.now());
    let timer = async {
        match due {
            Some(due) => sleep_until(Instant::from_std(clock.instant(due))).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        end = publication_end(publication) => Err(end),
        bytes = input.next(pull) => bytes?.ok_or(SourceEnd::Closed),
        () = timer => Ok(Bytes::new()),
    }
}
