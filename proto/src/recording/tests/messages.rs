//! Messages in the parts of a recording.

use super::*;
use crate::media::{MessageContent, MessageFormat, TimedMessage};

#[test]
fn message_after_the_last_frame_is_stored() {
    let (mut segmenter, mut events) = (RecordingSegmenter::new(OPTIONS, [1; 16]).omitting_audio(true), Vec::new());
    let tracks = tracks();
    units(1, 0).iter().for_each(|unit| segmenter.push(unit, &tracks, ZERO, &mut events));
    segmenter.flush_before_messages(&mut events);
    segmenter.flush_before_messages(&mut events);

    let late = TimedMessage { date: ZERO, content: MessageContent::new("boxes", MessageFormat::Text, "a late one") };
    segmenter.push(&late.to_unit(0, false), &tracks, ZERO, &mut events);
    segmenter.finish(&mut events);
    let [file] = &files_of(events)[..] else { panic!("not one file") };
    assert!(file.bytes.ends_with(b"a late one"));
    assert_eq!(file.duration_micros, Some(1_000_000));
}
