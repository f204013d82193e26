//! Requests hinted parts in advance on a separate connection (RFC 8216bis section 4.4.5.3).

use std::pin::{Pin, pin};
use std::rc::Rc;

use bytes::Bytes;
use url::Url;
use weft_proto::hls::Resource;
use weft_serve::pull::{PullContext, SourceEnd};

use super::http::{Client, HttpContext};
use crate::limits::HLS_PART_BYTES_MAX;

/// Holds the most recently preloaded part.
pub(super) struct PreloadHints {
    session: Rc<HttpContext>,
    /// `None` while a request is in flight or after one was abandoned.
    client: Option<Client>,
    found: Option<(Resource, Bytes)>,
}

/// A pending preload request.
pub(super) struct PreloadRequest<'a> {
    answer: Option<Pin<Box<PreloadFuture<'a>>>>,
    hints: &'a mut PreloadHints,
    resource: Resource,
}

type PreloadFuture<'a> = dyn Future<Output = (Client, Result<(Bytes, Url), SourceEnd>)> + 'a;

impl PreloadHints {
    pub(super) const fn new(session: Rc<HttpContext>) -> Self {
        Self { session, client: None, found: None }
    }

    /// Requests the hinted resource.
    pub(super) fn ask<'a>(&'a mut self, pull: &'a PullContext, url: Url, hint: &Resource) -> PreloadRequest<'a> {
        self.found = None;
        let mut client = self.client.take().unwrap_or_else(|| Client::new(self.session.clone()));
        let range = hint.range;
        let answer = Box::pin(async move {
            let answer = client.small(pull, "a part", &url, range, HLS_PART_BYTES_MAX).await;
            (client, answer)
        });
        PreloadRequest { answer: Some(answer), hints: self, resource: hint.clone() }
    }

    /// Takes the preloaded part if it matches `resource`.
    pub(super) fn take(&mut self, resource: &Resource) -> Option<Bytes> {
        self.found.take().filter(|(found, _)| found == resource).map(|(_, bytes)| bytes)
    }
}

impl PreloadRequest<'_> {
    /// Drives the request while awaiting `other`.
    pub(super) async fn beside<T>(&mut self, other: impl Future<Output = T>) -> T {
        let mut other = pin!(other);
        tokio::select! {
            biased;
            done = &mut other => return done,
            () = self.finish() => {}
        }
        other.await
    }

    /// Waits for the response. A failed part is requested again once the playlist lists it.
    pub(super) async fn finish(&mut self) {
        let Some(answer) = &mut self.answer else { return };
        let (client, found) = answer.await;
        self.answer = None;
        self.hints.client = Some(client);
        self.hints.found = found.ok().map(|(bytes, _)| (self.resource.clone(), bytes));
    }
}
