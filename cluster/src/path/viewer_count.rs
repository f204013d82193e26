//! Counts the viewers of all paths, for the node's capacity.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicIsize, Ordering};

/// The number of viewers on this node, including those that are still waiting for a stream.
#[derive(Debug, Default)]
pub(crate) struct ViewerCount(Arc<AtomicIsize>);

/// One viewer's part of the count, until it is dropped.
#[derive(Debug)]
pub(crate) struct CountedViewer {
    count: Arc<AtomicIsize>,
    is_counted: AtomicBool,
}

impl ViewerCount {
    pub(crate) fn get(&self) -> usize {
        usize::try_from(self.0.load(Ordering::Relaxed)).unwrap_or(0)
    }

    pub(crate) fn add(&self) -> CountedViewer {
        let viewer = CountedViewer { count: self.0.clone(), is_counted: AtomicBool::new(false) };
        viewer.set_counted(true);
        viewer
    }
}

impl CountedViewer {
    pub(crate) fn is_counted(&self) -> bool {
        self.is_counted.load(Ordering::Relaxed)
    }

    pub(crate) fn set_counted(&self, is_counted: bool) {
        if self.is_counted.swap(is_counted, Ordering::Relaxed) != is_counted {
            self.count.fetch_add(if is_counted { 1 } else { -1 }, Ordering::Relaxed);
        }
    }
}

impl Drop for CountedViewer {
    fn drop(&mut self) {
        self.set_counted(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn viewer_is_subtracted_once() {
        let count = ViewerCount::default();
        let (first, second) = (count.add(), count.add());
        first.set_counted(false);
        first.set_counted(false);
        drop(first);
        assert_eq!(count.get(), 1);
        drop(second);
        assert_eq!(count.get(), 0);
    }
}
