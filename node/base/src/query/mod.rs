//! Typed queries between nodes.
//!
//! A query is a type that implements [`PeerQuery`], which declares its name, its response and who may ask it. The crate
//! that owns it adds a handler to the node's one [`QueryRouter`], and sends it with [`ask`] or one of its variants.
//! `weft_cluster::query` carries the bytes.

mod caller;
mod client;
mod encoding;
mod router;
#[cfg(test)]
mod tests;

use serde::Serialize;
use serde::de::DeserializeOwned;
use weft_cluster::ownership::State;

pub use self::caller::{Caller, Callers};
pub use self::client::{QueryError, ask, ask_all, ask_each, ask_each_slowly, ask_slowly, ask_trusted};
pub use self::encoding::{Encoded, QueryResponse, decode_responses, encode, encode_each};
pub use self::router::{PendingResponse, QueryRefusal, QueryRouter};

/// A request from one node to another.
///
/// It is sent as the JSON `{"NAME": self}`, or as `"NAME"` if it is a unit struct. Consecutive releases interoperate, so
/// a released query and its response can only gain optional fields.
pub trait PeerQuery: Serialize + DeserializeOwned + 'static {
    /// The name on the wire, which is unique among all queries.
    const NAME: &str;

    /// The roles that may ask it.
    const CALLERS: Callers;

    /// Whether it is sent without the wrapping object. Its first field must then be called [`Self::NAME`].
    const IS_FLAT: bool = false;

    /// The type of the response.
    type Response: QueryResponse;

    /// Restricts the callers further, by what they ask for. A query that edges may ask usually checks its paths here.
    fn permits(&self, _caller: &Caller, _state: &State) -> bool {
        true
    }
}
