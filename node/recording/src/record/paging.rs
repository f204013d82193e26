//! Collects a long answer from one node, page by page, so that no single response is large or slow.

use std::time::Duration;

use tokio::time::Instant;
use weft_proto::wire::recording::{RecordingRequest, RecordingResponse};

use super::archive::ArchiveError;
use super::holders::RESPONSE_TIMEOUT;
use crate::limits::RECORDING_LIST_BYTES_MAX;

/// The time limit for all pages of one answer.
const ALL_PAGES_TIMEOUT: Duration = Duration::from_secs(300);

/// Returns all pages of the answer to `request`. A node that does not know pages is asked in the older form.
pub(super) async fn all_pages<F: Future<Output = Result<RecordingResponse, ArchiveError>>>(
    mut request: RecordingRequest,
    ask: impl Fn(RecordingRequest, Duration) -> F,
) -> Result<Vec<RecordingResponse>, ArchiveError> {
    let (begun, mut pages, mut bytes) = (Instant::now(), Vec::new(), 0);
    loop {
        let page = match (ask(request.clone(), RESPONSE_TIMEOUT).await, request.without_pages()) {
            // An older node refuses at once, so the rest of the timeout is enough for it.
            (Err(ArchiveError::NoAnswer), Some(older)) if pages.is_empty() && begun.elapsed() < RESPONSE_TIMEOUT => {
                return Ok(vec![ask(older, RESPONSE_TIMEOUT.saturating_sub(begun.elapsed())).await?]);
            }
            (page, _) => page?,
        };
        let Some(next) = request.next_page(&page) else {
            pages.push(page);
            return Ok(pages);
        };
        bytes += page.encode().len();
        if bytes > RECORDING_LIST_BYTES_MAX || begun.elapsed() > ALL_PAGES_TIMEOUT {
            return Err(ArchiveError::Failed("the list is too long: ask for a shorter interval".into()));
        }
        pages.push(page);
        request = next;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_media::testing::cam;

    fn request() -> RecordingRequest {
        RecordingRequest::PagedSummaries((cam(), 0..10, None))
    }

    /// A node that takes 4 s for each page, and has this many.
    async fn slow_node(request: RecordingRequest, pages: i64) -> Result<RecordingResponse, ArchiveError> {
        let RecordingRequest::PagedSummaries((_, _, cursor)) = request else { panic!("{request:?}") };
        tokio::time::sleep(Duration::from_secs(4)).await;
        Ok(RecordingResponse::PagedSummaries((Vec::new(), Some(cursor.unwrap_or(0) + 1).filter(|next| *next < pages))))
    }

    #[tokio::test(start_paused = true)]
    async fn slow_list_completes_and_endless_list_fails() {
        assert_eq!(all_pages(request(), |request, _| slow_node(request, 9)).await.unwrap().len(), 9);
        let endless = all_pages(request(), |request, _| slow_node(request, i64::MAX)).await;
        assert!(matches!(endless, Err(ArchiveError::Failed(_))));
    }

    #[tokio::test(start_paused = true)]
    async fn older_node_gets_the_older_request() {
        let older = |request, _| async move {
            let is_known = request == RecordingRequest::Summaries((cam(), 0..10));
            is_known.then(|| RecordingResponse::Summaries(Vec::new())).ok_or(ArchiveError::NoAnswer)
        };
        assert_eq!(all_pages(request(), older).await.unwrap(), [RecordingResponse::Summaries(Vec::new())]);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_node_costs_one_timeout() {
        let (begun, silent) = (Instant::now(), |_, within| async move {
            tokio::time::sleep(within).await;
            Err(ArchiveError::NoAnswer)
        });
        assert!(all_pages(request(), silent).await.is_err());
        assert_eq!(begun.elapsed().as_secs(), RESPONSE_TIMEOUT.as_secs());
    }
}
