//! Collects a long answer from one holder, page by page, so that no single response is large or slow.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use weft_proto::id::PathName;
use weft_proto::recording::SegmentSummary;
use weft_proto::wire::recording::{ListedSegment, SegmentHealth, StartsCursor, VerifyProgress};

use crate::holder::{ArchiveError, Holder, HolderResult, OverlapQuery, Paged, PathStarts};
use crate::limits::RECORDING_LIST_BYTES_MAX;

/// The time limit for all pages of one answer.
const ALL_PAGES_TIMEOUT: Duration = Duration::from_secs(300);

impl dyn Holder {
    pub(crate) async fn all_starts(&self, first: &PathName, last: &PathName) -> HolderResult<Vec<PathStarts>> {
        let page =
            |cursor: Option<_>| self.starts(cursor.unwrap_or_else(|| StartsCursor::at(first.clone())), last.clone());
        all_pages(page, |(_, starts)| size_of_val(&starts[..])).await
    }

    pub(crate) async fn all_listed(&self, path: &PathName, starts: Range<i64>) -> HolderResult<Vec<ListedSegment>> {
        all_pages(
            |from: Option<i64>| self.segments(path.clone(), from.unwrap_or(starts.start)..starts.end, u32::MAX),
            |_| 0,
        )
        .await
    }

    pub(crate) async fn all_summaries(&self, query: &OverlapQuery) -> HolderResult<Vec<SegmentSummary>> {
        all_pages(|cursor| self.summaries(query.at(cursor)), |summary| summary.file.len()).await
    }

    pub(crate) async fn protect_all(&self, query: &OverlapQuery, is_protected: bool) -> HolderResult<Vec<i64>> {
        all_pages(|cursor| self.protect(query.at(cursor), is_protected), |_| 0).await
    }

    /// Returns the first page that is not empty. A holder may run out of time before it has any segment.
    pub(crate) async fn first_segments(
        &self,
        path: &PathName,
        starts: &Range<i64>,
        limit: u32,
    ) -> HolderResult<Paged<ListedSegment>> {
        let page = |from: Option<i64>| async move {
            Ok(match self.segments(path.clone(), from.unwrap_or(starts.start)..starts.end, limit).await? {
                (segments, next) if segments.is_empty() => (Vec::new(), next),
                page => (vec![page], None),
            })
        };
        Ok(all_pages(page, |_| 0).await?.pop().unwrap_or_default())
    }

    /// Checks a whole segment. Returns `None` if the holder does not have it.
    pub(crate) async fn health(&self, path: &PathName, start_micros: i64) -> HolderResult<Option<SegmentHealth>> {
        let page = |offset: Option<u64>| async move {
            Ok(match self.verify(path.clone(), start_micros, offset.unwrap_or(0)).await? {
                VerifyProgress::NotFound => (Vec::new(), None),
                VerifyProgress::ContinueAt(offset) => (Vec::new(), Some(offset)),
                VerifyProgress::Done(health) => (vec![health], None),
            })
        };
        Ok(all_pages(page, |_| 0).await?.pop())
    }
}

/// Returns the items of all pages. `heap_bytes` gives the memory that an item owns.
async fn all_pages<T, C, F: Future<Output = HolderResult<Paged<T, C>>>>(
    page: impl Fn(Option<C>) -> F,
    heap_bytes: fn(&T) -> usize,
) -> HolderResult<Vec<T>> {
    let begun = Instant::now();
    let (mut all, mut cursor) = page(None).await?;
    let mut bytes = 0;
    while cursor.is_some() {
        if bytes > RECORDING_LIST_BYTES_MAX || begun.elapsed() > ALL_PAGES_TIMEOUT {
            return Err(ArchiveError::Failed("the list is too long: ask for a shorter interval".into()));
        }
        let items;
        (items, cursor) = page(cursor).await?;
        bytes += items.iter().map(|item| size_of::<T>() + heap_bytes(item)).sum::<usize>();
        all.extend(items);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that takes 4 s for each page, and has this many.
    async fn slow_node(cursor: Option<i64>, pages: i64) -> HolderResult<Paged<()>> {
        tokio::time::sleep(Duration::from_secs(4)).await;
        Ok((vec![()], Some(cursor.unwrap_or(0) + 1).filter(|next| *next < pages)))
    }

    #[tokio::test(start_paused = true)]
    async fn slow_list_completes_and_endless_list_fails() {
        assert_eq!(all_pages(|cursor| slow_node(cursor, 9), |()| 0).await.unwrap().len(), 9);
        let endless = all_pages(|cursor| slow_node(cursor, i64::MAX), |()| 0).await;
        assert!(matches!(endless, Err(ArchiveError::Failed(_))));
    }
}
