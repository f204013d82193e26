//! Reads the PCM of a block of AAC frames, and encodes it.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use weft_media::convert::BlockEncoder;
use weft_proto::recording::FileRange;

use super::FRAME_SAMPLES;
use crate::archive::ArchiveError;
use crate::limits::RECORDING_READ_BYTES_MAX;

/// The frames that are encoded before a block and dropped, so that its first window fits the previous block's last.
const WARM_UP_FRAMES: i64 = 4;

/// Consecutive frames, and the location of their input.
#[derive(Debug)]
pub(in crate::playback) struct AacBlock {
    pub(super) track: usize,
    pub(super) encoder: BlockEncoder,
    pub(super) frames: Range<i64>,
    pub(super) runs: Box<[PcmRun]>,
}

/// Samples that are consecutive in time and in their file, and that one read serves.
#[derive(Clone, Debug)]
pub(super) struct PcmRun {
    pub(super) positions: Range<i64>,
    pub(super) file: FileRange,
}

/// Encodes the blocks of one response. Their inputs overlap, so it keeps the last input of each track.
#[derive(Default)]
pub(in crate::playback) struct BlockReader {
    previous: BTreeMap<usize, Vec<(FileRange, Bytes)>>,
}

/// The positions that are encoded for these frames. A frame's window reaches to the end of the next frame.
pub(super) const fn input_of(frames: &Range<i64>) -> Range<i64> {
    (frames.start + 1 - WARM_UP_FRAMES) * FRAME_SAMPLES..(frames.end + 1) * FRAME_SAMPLES
}

impl AacBlock {
    /// The last of its input, which is stored beside the video that is sent with it.
    pub(in crate::playback) fn newest_input(&self) -> Option<FileRange> {
        self.runs.last().map(|run| run.file)
    }

    pub(in crate::playback) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.runs)
    }
}

impl PcmRun {
    /// Appends `next` if it continues this run.
    pub(super) const fn join(&mut self, next: &Self) -> bool {
        let continues = self.positions.end == next.positions.start
            && self.file.segment == next.file.segment
            && self.file.offset + self.file.length == next.file.offset
            && self.file.length + next.file.length <= RECORDING_READ_BYTES_MAX;
        if continues {
            self.positions.end = next.positions.end;
            self.file.length += next.file.length;
        }
        continues
    }
}

impl BlockReader {
    /// Returns the frames of a block.
    pub(in crate::playback) async fn encode(
        &mut self,
        block: &AacBlock,
        read: impl AsyncFn(FileRange) -> Result<Bytes, ArchiveError>,
    ) -> Result<Bytes, ArchiveError> {
        let kept = self.previous.entry(block.track).or_default();
        let previous = std::mem::take(kept);
        let start = input_of(&block.frames).start;
        let mut input = Vec::new();
        for run in &block.runs {
            let pcm = match previous.iter().find(|(file, _)| *file == run.file) {
                Some((_, pcm)) => pcm.clone(),
                None => read(run.file).await?,
            };
            kept.push((run.file, pcm.clone()));
            input.push((run.positions.start - start, pcm));
        }
        // Encoding on the playback thread limits all downloads together to one core. They take turns.
        tokio::task::yield_now().await;
        let frames = block.encoder.encode((block.frames.end - block.frames.start + WARM_UP_FRAMES) as usize, &input);
        let frames = frames.map_err(|error| ArchiveError::Failed(format!("cannot convert the audio: {error}")))?;
        Ok(Bytes::from(frames).slice(WARM_UP_FRAMES as usize * block.encoder.frame_bytes()..))
    }
}
