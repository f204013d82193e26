//! Limits on network input.

/// Longest path name in bytes; fits a file name on every file system.
pub const PATH_NAME_BYTES_MAX: usize = 255;

/// Maximum tracks per stream. The largest known MediaMTX use has fewer than 20.
pub const TRACKS_MAX: usize = 32;

/// Maximum payload of a message of timed data, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// Maximum messages of SEI user data that are extracted from one frame. Further ones are dropped.
pub const SEI_MESSAGES_PER_FRAME_MAX: usize = 64;

/// Maximum size of the messages that a demuxer or a source holds back, in bytes: four seconds at a path's limit.
pub const MESSAGE_QUEUE_BYTES_MAX: usize = 1 << 20;

/// Maximum size of the messages in one part of a recording, in bytes.
pub const MESSAGE_BLOCK_BYTES_MAX: usize = 32 << 20;

/// Maximum size of a unit in bytes. A 4K intra frame at 100 Mbit/s and 1 fps is 12.5 MB; more than 16 MB is abuse.
pub const UNIT_BYTES_MAX: usize = 16 << 20;

/// Maximum NAL units or OBUs per unit. With one H.264 slice per macroblock row, 8K video has 270.
pub const UNIT_FRAMES_MAX: usize = 1024;

/// Maximum buffer slices per unit; each received packet is one slice. 16 MB in 1,200-byte packets makes 14,000. A slice
/// costs 32 bytes, so a unit of tiny fragments has at most 512 KB of overhead.
pub const UNIT_SLICES_MAX: usize = 16 << 10;

/// Maximum size of a parameter set in bytes. The largest seen (H.265 with VUI and extensions) is under 500.
pub const PARAMETER_SET_BYTES_MAX: usize = 4096;

/// Maximum parameter sets of one kind per track. H.265 allows 64 PPS and H.264 256, but real streams use under ten.
pub const PARAMETER_SETS_MAX: usize = 64;

/// Maximum RTP packets buffered for reordering. 64 packets of 1,400 bytes are 90 KB per track.
pub const REORDER_PACKETS_MAX: usize = 64;

/// Maximum RTP packets buffered while waiting for a retransmission: 300 ms at 50 Mbit/s. Allocated only on loss.
pub const REPAIR_PACKETS_MAX: usize = 2048;

/// Maximum size of an RTSP request line and headers in bytes.
pub const RTSP_HEAD_BYTES_MAX: usize = 16 << 10;

/// Maximum headers per RTSP message.
pub const RTSP_HEADERS_MAX: usize = 64;

/// Maximum size of an RTSP body in bytes. An SDP with 32 tracks and their parameter sets is under 32 KB.
pub const RTSP_BODY_BYTES_MAX: usize = 64 << 10;

/// Maximum size in bytes of an access unit reassembled from an opaque track. Frames of those codecs are smaller.
pub const OPAQUE_PENDING_BYTES_MAX: usize = 4 << 20;

/// Maximum size in bytes of an image of an M-JPEG source. With its RTP headers it fits [`OPAQUE_PENDING_BYTES_MAX`].
pub const JPEG_BYTES_MAX: usize = 4_000_000;

/// Maximum parts per HLS segment. At the default of 200 ms that is 3.4 minutes without a random access point, which no
/// player could start on.
pub const HLS_PARTS_MAX: u32 = 1024;

/// Maximum lines in a remote playlist. A day of 2 s segments with two tags each has 130,000.
pub const HLS_PLAYLIST_LINES_MAX: usize = 200_000;

/// Maximum length of a URI in a remote playlist, in bytes. Signed URIs are under 2 KB.
pub const HLS_PLAYLIST_URI_BYTES_MAX: usize = 8 << 10;

/// Maximum bytes of incomplete PES packets across all tracks of a transport stream: two maximum-size units.
pub const TS_PENDING_BYTES_MAX: usize = 2 * UNIT_BYTES_MAX;

/// Maximum size in bytes of an fMP4 initialisation segment or fragment header. 100,000 samples take 1.6 MB.
pub const MP4_HEADERS_BYTES_MAX: usize = 4 << 20;

/// Maximum samples per fragment.
pub const MP4_SAMPLES_MAX: usize = 100_000;

/// Maximum media bytes per fragment. Many servers use one fragment per segment; this allows 10 s at 25 Mbit/s.
pub const MP4_FRAGMENT_BYTES_MAX: usize = 32 << 20;

/// Maximum packets that an SRT connection holds in each direction: 8 s at 20 Mbit/s, 24 MB at most.
pub const SRT_WINDOW_PACKETS_MAX: usize = 16 << 10;

/// Maximum length of an SRT stream id in bytes, as in libsrt.
pub const SRT_STREAM_ID_BYTES_MAX: usize = 512;

/// Maximum chunk streams per RTMP connection. Encoders use fewer than ten, and each costs 200 bytes.
pub const RTMP_CHUNK_STREAMS_MAX: usize = 64;

/// Maximum incomplete RTMP messages; audio, video and a command make three. Together they hold at most 2 × 16 MB
/// (2 × 64 KB before the peer may send media), and each pins up to 128 receive buffers of 64 KB.
pub const RTMP_UNFINISHED_MAX: usize = 8;

/// Maximum size in bytes of an RTMP command, or of any message before the peer may send media. `connect` is under 2 KB.
pub const RTMP_COMMAND_BYTES_MAX: usize = 64 << 10;

/// Maximum nesting depth of AMF0 values. Real messages have up to four levels.
pub const AMF_DEPTH_MAX: usize = 16;

/// Maximum values per AMF0 message, including keys. At 64 bytes each, they take 256 KB of memory.
pub const AMF_VALUES_MAX: usize = 4096;

/// Maximum size of RTMP stream metadata in bytes. `onMetaData` is under 4 KB.
pub const RTMP_METADATA_BYTES_MAX: usize = 64 << 10;

/// Maximum units buffered while detecting an RTMP publisher's tracks. 1 s of 60 fps video and four audio tracks is 260.
pub const RTMP_HELD_UNITS_MAX: usize = 1024;

/// Maximum size in bytes of the first message in either direction between nodes. It is normally under 100.
pub const HELLO_BYTES_MAX: usize = 1024;

/// Maximum size in bytes of a join request, sent without a certificate. It holds a 200-byte CSR and a few names.
pub const JOIN_REQUEST_BYTES_MAX: usize = 4096;

/// Maximum size of a join response in bytes: two 500-byte certificates and the addresses of 64 core nodes.
pub const JOIN_ANSWER_BYTES_MAX: usize = 64 << 10;

/// Maximum addresses in a join token. More would not help, and tokens are copied by hand.
pub const TOKEN_ADDRESSES_MAX: usize = 8;

/// Maximum length of an address in a join token, in bytes. A host name has at most 253.
pub const TOKEN_ADDRESS_BYTES_MAX: usize = 260;

/// Maximum size of a relayed unit's header in bytes. It may hold all tracks' parameter sets and each frame's length.
pub const RELAY_HEAD_BYTES_MAX: usize = 640 << 10;

/// Maximum size in bytes of a recording part, regardless of `recordMaxPartSize`, and of the frames that a clip needs
/// before its start. Each becomes one fragment, whose offsets have 31 bits.
pub const RECORDING_PART_BYTES_MAX: usize = 256 << 20;

/// Maximum size of a camera's XML in bytes. A recorder with 64 channels describes its profiles in under a megabyte.
pub const XML_BYTES_MAX: usize = 2 << 20;

/// Maximum number of elements and attributes in it.
pub const XML_NODES_MAX: usize = 100_000;

/// Maximum nesting of its elements.
pub const XML_DEPTH_MAX: usize = 32;

/// Maximum number of events that are tracked for one device, which may be a recorder with 64 channels.
pub const CAMERA_EVENTS_MAX: usize = 512;

/// Maximum number of objects that are tracked for one of those events.
pub const CAMERA_EVENT_OBJECTS_MAX: usize = 16;
