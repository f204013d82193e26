//! Keys of a path.

use crate::keys::Kind::{Bool, Choice, Duration, Int, Records, Size, Text, Texts};
use crate::keys::{CENTURY, DAY, Key, key};

pub(crate) static SOURCE: &[Key] = &[
    key(
        "source",
        Text,
        "publisher",
        "Where the stream comes from: `publisher`, `redirect`, or a URL that a node pulls (`rtsp`, `onvif`, `rtmp`, `srt`, `whep`, HLS or M-JPEG over `http`) or listens on (`udp+mpegts`, `udp+rtp`, `srt`).",
    )
    .shared()
    .served(),
    key(
        "sourceFingerprint",
        Text,
        "",
        "SHA-256 of the source's certificate; without it the certificate must be trusted.",
    )
    .shared()
    .served(),
    key("sourceOnDemand", Bool, "no", "Pull the source only while the path has readers.").shared().served(),
    key(
        "sourceOnDemandStartTimeout",
        Duration(1, DAY),
        "10s",
        "How long readers wait for an on-demand source to start.",
    )
    .shared()
    .served(),
    key(
        "sourceOnDemandCloseAfter",
        Duration(0, CENTURY),
        "10s",
        "How long an on-demand source keeps running after the last reader has left.",
    )
    .shared()
    .served(),
    key("maxReaders", Int(0, i64::MAX), "0", "Maximum number of readers; 0 is no limit.").shared().served(),
    key(
        "maxPublishBitrate",
        Int(0, i64::MAX),
        "0",
        "Disconnect a publisher that keeps sending more bits per second; 0 is no limit. Applies to new publishers.",
    )
    .shared()
    .served(),
    key("useAbsoluteTimestamp", Bool, "no", "Date frames by the publisher's clock instead of the node's.").shared().served(),
    key("data", Texts, "[]", "The names of the timed data that the path carries, such as `[klv, boxes, captions]`.")
        .shared()
        .served(),
    key("overridePublisher", Bool, "yes", "A new publisher replaces the current one.").shared().served(),
    key("alwaysAvailable", Bool, "no", "The path can be read even without a publisher.").shared().served(),
    key(
        "alwaysAvailableTracks",
        Records(&["codec", "sampleRate", "channelCount", "muLaw"]),
        "[]",
        "Tracks of the built-in image and silence that play while the path has no publisher.",
    )
    .shared().served(),
    key("alwaysAvailableFile", Text, "", "MP4 file to repeat while the path has no publisher.").shared().served(),
    key("alwaysAvailableRecorded", Bool, "no", "Also record what plays while the path has no publisher.").shared().served(),
    key("fallback", Text, "", "Where readers are sent if there is no publisher: `/path` or a URL.").shared().served(),
    key(
        "renditions",
        Records(&["name", "path", "track", "profile"]),
        "[]",
        "Other versions of the video, best first: paths such as `[door-sub]`, or video tracks such as `[{name: low, track: 2}]`. An `onvif://` source has `[{name: sub, profile: 2}]` by default.",
    )
    .shared()
    .served(),
    key(
        "transcode",
        Records(&["name", "codec", "height", "bitrate", "frameRate"]),
        "[]",
        "Renditions that ffmpeg makes while they are read: `[720p, 360p]`, or `[h264]` for readers that cannot take the original.",
    )
    .shared()
    .served(),
    key("transcodeNodes", Texts, "[]", "The nodes that may transcode the path; empty for any but edges.").shared().served(),
    key(
        "forward",
        Records(&["dest", "destFingerprint", "whipBearerToken", "moqTransport", "audioTrack", "rendition", "fillerFor", "disabled"]),
        "[]",
        "Servers that the path's owner sends the stream to: `rtmp(s)://`, `rtsp(s)://`, `srt://`, `udp://`, `whip(s)://` or `moqt://`.",
    )
    .shared()
    .served(),
];

pub(crate) static WEFT: &[Key] = &[
key("title", Text, "", "The name that the console shows for a named path, in any script.").shared().served(),
key("addedInRevision", Int(0, i64::MAX), "0", "Maintained by the API: tells a recorded path from an earlier one of its name.").shared().served(),
    key("disabled", Bool, "no", "Keep the path's settings and recordings, but end its stream and refuse its clients.")
        .shared()
        .served(),
    key(
        "sourceZone",
        Text,
        "",
        "Only nodes of this `cluster.zone` pull the source, or run the path's `runOnInit`, `runOnDemand` or filler.",
    )
    .shared()
    .served(),
    key(
        "sourceNodes",
        Texts,
        "[]",
        "Only nodes with these names do. An edge gets a source only through this key or `sourceZone`.",
    )
    .shared()
    .served(),
    key(
        "sourceExclusive",
        Bool,
        "no",
        "Pull the source only while the node is part of a quorum, so that two nodes never pull it at once.",
    )
    .shared()
    .served(),
    key(
        "sourceStandby",
        Bool,
        "no",
        "A second node pulls the source too, so that no frame is lost when the first one fails.",
    )
    .shared()
    .served(),
    key(
        "forwardExclusive",
        Bool,
        "yes",
        "Stop forwarding while the node is cut off from its cluster, so that two nodes never forward at once.",
    )
    .shared()
    .served(),
    key("readerHold", Duration(0, DAY), "10s", "How long readers wait for the publisher to come back.")
        .shared()
        .served(),
    key(
        "readerRewind",
        Duration(0, DAY / 2),
        "0s",
        "With `record`, how far readers may go back within the present show, up to 12h; 0s is not at all.",
    )
    .shared()
    .served(),
    key(
        "readerStart",
        Choice(&["automatic", "whole", "quick", "live"]),
        "automatic",
        "Where readers start, except over HLS: at the latest keyframe, catching up to live, or at the next keyframe.",
    )
    .shared()
    .served(),
    key("convertAudio", Bool, "yes", "Convert audio to AAC or Opus for readers that cannot take the original.")
        .served()
        .shared(),
    key(
        "readerAudio",
        Choice(&["automatic", "original", "aac", "opus", "none"]),
        "automatic",
        "The audio codec for readers that can take it. `?audio=` in a reader's URL overrides it, except for `none`.",
    )
    .served()
    .shared(),
    key("recordRendition", Text, "", "The only video track to record, by its name in `renditions`. A change applies when the next recording starts.").shared().served(),
    key(
        "recordAudio",
        Choice(&["original", "aac", "opus", "none"]),
        "original",
        "The audio codec of recordings. `none` applies at the next keyframe, and a codec when the next recording starts.",
    )
    .served()
    .shared(),
    key("standby", Bool, "no", "A second publisher waits until the active one fails, instead of replacing it.")
        .shared()
        .served(),
    key(
        "standbyReturn",
        Bool,
        "no",
        "A publisher with a better rank gets the path back once it has been healthy for 5 s.",
    )
    .shared()
    .served(),
    key("logKeep", Duration(0, DAY), "4s", "How much media the stream's log keeps, besides the two newest groups. If unset, a node keeps less for streams that need less, and a rendition of another path keeps 22 s for HLS.")
        .shared()
        .served(),
];

pub(crate) static RECORD: &[Key] = &[
    key("record", Bool, "no", "Record the stream.").shared().served(),
    key(
        "recordPath",
        Text,
        "./recordings/%path/%Y-%m-%d_%H-%M-%S-%f",
        "Path of recordings, without the file extension.",
    )
    .shared()
    .served(),
    key("recordFormat", Choice(&["fmp4", "mpegts"]), "fmp4", "Format of the files.").shared().served(),
    key(
        "recordReadableBy",
        Choice(&["owner", "group", "all"]),
        "owner",
        "The users that may read new files, on Linux.",
    )
    .shared()
    .served(),
    key("recordPartDuration", Duration(1, DAY), "1s", "Duration of a part: the most that is lost in a crash.")
        .shared()
        .served(),
    key("recordMaxPartSize", Size, "50M", "A part that reaches this size ends early.").shared().served(),
    key("recordSegmentDuration", Duration(1, DAY), "1h", "Minimum duration of a file.").shared().served(),
    key("recordDeleteAfter", Duration(0, CENTURY), "1d", "Delete recordings after this time; 0s is never.")
        .shared()
        .served(),
    key("recordCopies", Int(1, 2), "1", "With 2, a second node of the cluster records the stream too.")
        .shared()
        .served(),
    key(
        "recordUploadPath",
        Text,
        "",
        "Second storage for finished recordings: `s3://BUCKET/PREFIX`, or a folder. Empty is none.",
    )
    .shared()
    .served(),
    key(
        "recordUploadDeleteAfter",
        Duration(0, CENTURY),
        "0s",
        "Delete recordings from the second storage after this time; 0s is never.",
    )
    .shared()
    .served(),
    key(
        "recordPreRoll",
        Duration(0, DAY),
        "0s",
        "With `record: no`, how much is kept in memory for the start of an event's clip.",
    )
    .shared()
    .served(),
    key(
        "recordDeleteWhenOff",
        Bool,
        "no",
        "With `record: no`, apply `recordDeleteAfter` even if it is `1d`, its default.",
    )
    .shared()
    .served(),
    key("recordDeleteThroughLinks", Bool, "no", "Also delete recordings that are reached through a symbolic link.")
        .shared()
        .served(),
    key(
        "recordMinFree",
        Text,
        "auto",
        "Disk space that recording leaves free: a size like `5G`, a share like `10%`, or `auto` (10%, at most 1G).",
    )
    .shared()
    .served(),
    key(
        "recordWhenFull",
        Choice(&["stop", "deleteOldest"]),
        "stop",
        "At `recordMinFree`, stop until space is free, or delete the oldest recordings.",
    )
    .shared()
    .served(),
    key(
        "recordDeleteBeforeUpload",
        Bool,
        "no",
        "With `deleteOldest`, also delete recordings that await their upload, when they are the oldest ones.",
    )
    .shared()
    .served(),
];

/// Keys that several protocols read. They are part of every set of protocol keys.
pub(crate) static INGEST: &[Key] = &[
    key(
        "mpegtsProgram",
        Int(0, 65_535),
        "0",
        "The number of the program to take from an MPEG-TS publisher or source; 0 is the first.",
    )
    .shared()
    .served(),
    key(
        "rtspDemuxMpegts",
        Bool,
        "no",
        "Split the single MPEG-TS track of an RTSP publisher, or an RTSP or RTP source, into its tracks.",
    )
    .shared()
    .served(),
];

pub(crate) static PARTICULAR: &[Key] =
    &[key("sourceRedirect", Text, "", "Where readers are sent when `source` is `redirect`: `/path` or a URL.")
        .shared()
        .served()];

pub(crate) static HOOKS: &[Key] = &[
    key(
        "runOnInit",
        Text,
        "",
        "A command that one node runs while the path is configured; not for regular expressions.",
    )
    .shared()
    .served(),
    key("runOnInitRestart", Bool, "no", "Restart the command when it exits.").shared().served(),
    key("runOnDemand", Text, "", "A command that starts the publisher when a reader asks for the path.")
        .shared()
        .served(),
    key("runOnDemandRestart", Bool, "no", "Restart the command when it exits.").shared().served(),
    key("runOnDemandStartTimeout", Duration(1, DAY), "10s", "How long readers wait for the command to publish.")
        .shared()
        .served(),
    key(
        "runOnDemandCloseAfter",
        Duration(0, CENTURY),
        "10s",
        "How long the command keeps running after the last reader has left.",
    )
    .shared()
    .served(),
    key("runOnUnDemand", Text, "", "A command run when there are no more readers.").shared().served(),
    key("runOnAvailable", Text, "", "A command run while the stream can be read.").shared().served(),
    key("runOnAvailableRestart", Bool, "no", "Restart the command when it exits.").shared().served(),
    key("runOnUnavailable", Text, "", "A command run when the stream cannot be read any more.").shared().served(),
    key("runOnOnline", Text, "", "A command run while the source is online.").shared().served(),
    key("runOnOnlineRestart", Bool, "no", "Restart the command when it exits.").shared().served(),
    key("runOnOffline", Text, "", "A command run when the source goes offline.").shared().served(),
    key("runOnRead", Text, "", "A command run for each reader, while it reads.").shared().served(),
    key("runOnReadRestart", Bool, "no", "Restart the command when it exits.").shared().served(),
    key("runOnUnread", Text, "", "A command run when a reader disconnects.").shared().served(),
    key("runOnRecordSegmentCreate", Text, "", "A command run when a recorded file is created.").shared().served(),
    key("runOnRecordSegmentComplete", Text, "", "A command run when a recorded file is complete.").shared().served(),
];
