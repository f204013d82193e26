//! An edge's use of the second storage through a core node, which has the credentials. Keys are relative to the
//! storage's root. There is no request that deletes.

use std::ops::Range;

use bincode::{Decode, Encode};

/// The most bytes in one [`UploadChunk`].
pub const CHUNK_BYTES_MAX: usize = 512 << 10;

/// A storage request from an edge.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StorageRequest {
    /// Asks whether the storage belongs to this installation.
    Claim,
    /// Lists the entries of one folder whose keys begin with this text.
    List(String),
    /// Asks for the length of an object.
    Length(String),
    /// Reads a range of an object, or less at its end.
    Read(String, Range<u64>),
    /// Begins or continues an upload.
    Put(UploadChunk),
}

/// A piece of an object. An empty one asks how far the upload has come.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UploadChunk {
    /// The object's key.
    pub key: String,
    /// The length of the whole object.
    pub length: u64,
    /// The position of these bytes. They are ignored unless the core node has received exactly this many.
    pub offset: u64,
    /// The content.
    pub bytes: Vec<u8>,
}

/// The response to a [`StorageRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum StorageResponse {
    /// The object does not exist.
    NotFound,
    /// The node takes no more uploads at the moment.
    Busy,
    /// Response to `Claim`.
    Claim(Claim),
    /// Response to `List`.
    Listing(RawListing),
    /// Response to `Length`.
    Length(u64),
    /// Response to `Read`, with the length of the object.
    Bytes(Vec<u8>, u64),
    /// Response to `Put`: the position from which the upload continues.
    Received(u64),
    /// Response to `Put`: the object is in the storage.
    Stored,
}

/// The ownership of a storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Claim {
    /// Its marker names this installation.
    Own,
    /// It has no marker and takes none, because it is full or read-only. It counts as this installation's.
    Unmarked,
    /// Its marker names another installation.
    Foreign,
}

/// The entries directly in one folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RawListing {
    /// The keys of its folders.
    pub folders: Vec<String>,
    /// Its objects.
    pub objects: Vec<ListedObject>,
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ListedObject {
    /// Its key.
    pub key: String,
    /// Its length.
    pub bytes: u64,
    /// The time of its upload, in microseconds since 1970.
    pub modified_micros: i64,
}
