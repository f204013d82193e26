//! How published streams reach readers: codecs, timestamps, startup and publisher changes.

mod codecs;
mod fallbacks;
mod few_frames;
mod frame_rate;
mod hold;
mod keyframes;
mod multicast;
mod protocols;
mod publisher_change;
mod reader_start;
mod rtmp_refusals;
mod rtmp_timestamps;
mod rtsp_transports;
mod stalled_video;
mod strict_reader;
mod untidy_feed;
