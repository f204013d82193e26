//! The HTTP routes for viewers that belong to no protocol.
//!
//! Start with `routes`, their table. A protocol's server mounts it on its port as a [`WebPort`]. `stream` serves FLV,
//! MPEG-TS and MP4 as endless responses and over WebSockets, [`snapshot`] still images, and `camera` PTZ. `playback` passes
//! on requests for recordings. `request`, `respond` and `body` have the types that they share. [`assets`] has the
//! player and the pages, and [`files`] serves them.

pub mod assets;
mod body;
mod camera;
mod data;
pub mod files;
mod playback;
mod port;
mod request;
pub mod respond;
mod routes;
pub mod snapshot;
mod stream;

pub use self::body::ResponseBody;
pub use self::port::{PortRules, WebPort};
pub use self::request::{WebRequest, shown_query};
pub use self::routes::{PLAYER, WEBTRANSPORT_FILE, WebRoute};
pub use self::stream::stream_sessions;
