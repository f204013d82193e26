//! Limits on the API, the console and metrics.

use std::time::Duration;

/// Size of an API request's body, enough to import a configuration file. It holds about 100,000 paths.
pub(crate) const HTTP_BODY_BYTES_MAX: usize = 10 << 20;

/// Bodies up to this size are limited only by the number of connections.
pub(crate) const HTTP_BODY_SMALL_BYTES: u64 = 64 << 10;

/// Larger bodies being read at once. Further ones are queued.
pub(crate) const HTTP_LARGE_BODIES_MAX: usize = 3;

/// Metrics pages being written at once. Each holds a copy of the figures of all paths and sessions. Further scrapes
/// wait, and are then refused.
pub(crate) const METRICS_PAGES_MAX: usize = 4;

/// Open event streams of the console on one node; more get 503. Each holds one frame.
pub(crate) const CONSOLE_VIEWERS_MAX: usize = 32;

/// Maximum rows per list in a console update.
pub(crate) const CONSOLE_ROWS_MAX: usize = 200;

/// Size of a console viewer's search and path as JSON. Two copies for every viewer fit into a 64 KB peer query.
pub(crate) const CONSOLE_SEARCH_BYTES_MAX: usize = 900;

/// Size of the path list, and of the session list, in a node's report to the console: about 6,000 items each. Both
/// fit into one query response.
pub(crate) const CONSOLE_LIST_BYTES_MAX: usize = 1900 << 10;

/// Time limit for receiving a request's body.
pub(crate) const HTTP_BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Series of one family that a core node exports for an edge, such as its failing sources. Further ones are left out.
pub(crate) const EDGE_SERIES_MAX: usize = 1000;

/// Size of a label that an edge reports. A series with a longer one is left out.
pub(crate) const EDGE_LABEL_BYTES_MAX: usize = 1024;

/// Size of a node's report of its problems. It leaves out the least urgent, and a longer one counts as no response.
pub(crate) const PROBLEM_REPORT_BYTES_MAX: usize = 256 << 10;

/// Entries that are taken from such a report. They are the most urgent.
pub(crate) const PROBLEMS_PER_REPORT_MAX: usize = 100;

/// Size of each text in such a report. A longer one is cut.
pub(crate) const PROBLEM_TEXT_BYTES_MAX: usize = 1024;
