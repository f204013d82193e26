//! `GET /data`: the timed data of an interval.

use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::header::CONTENT_TYPE;
use weft_serve::data::{MessageJson, NameFilter};
use weft_serve::session::permit::Permit;

use super::body::DownloadSlot;
use super::error::PlaybackError;
use super::message_reader::MessageReader;
use super::query;
use super::state::PlaybackState;
use super::timeline::name_missing;
use crate::archive::ArchiveError;
use crate::holder::OverlapQuery;

/// Returns a response that streams a JSON list, in the order of arrival.
pub(super) async fn respond(state: &PlaybackState, query: &str, permit: Permit) -> Result<Response, PlaybackError> {
    let wanted = OverlapQuery::new(&permit.path, query::list_interval(query)?);
    let names = NameFilter::of_query(query);
    let slot = DownloadSlot::take(state)?;
    let (reader, timeline) = MessageReader::open(state, wanted).await?;
    let batches = stream::try_unfold(reader, async |mut reader| {
        Ok::<_, ArchiveError>(reader.next().await?.map(|batch| (batch, reader)))
    });
    let mut separator = "";
    let lines = batches.map_ok(move |batch| {
        let mut text = String::new();
        for message in batch.iter().filter(|message| names.takes(message)) {
            text.extend([std::mem::replace(&mut separator, ","), "\n", &MessageJson::line(message)]);
        }
        Bytes::from(text)
    });
    let text = |text: &'static str| stream::iter([Ok(Bytes::from(text))]);
    let body = slot.stream(permit, text("[").chain(lines).chain(text("\n]\n")));
    Ok(name_missing(&timeline.missing, ([(CONTENT_TYPE, "application/json")], body).into_response()))
}
