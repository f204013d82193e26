// @ts-check
// Encodes a captured track with WebCodecs, into the frames of hang's legacy container.

import { encode } from './wire.js';

/** The codec string of each name in the page's menus. The levels allow 3840 × 2160. */
const ENCODINGS = {
  video: { h264: 'avc1.42e033', vp8: 'vp8', vp9: 'vp09.00.51.08', av1: 'av01.0.13M.08', h265: 'hev1.1.6.L153.B0' },
  audio: { opus: 'opus' },
};

/** Microseconds between the starts of two groups. */
const GROUP_MICROS = 2e6;

/** If this many frames wait for the encoder or the network, newly captured ones are dropped. */
const BACKLOG_MAX = { video: 10, audio: 100 };

/**
 * @typedef {object} TrackSettings
 * @property {MediaStreamTrack} track
 * @property {string} codec a name of the page's menu
 * @property {number} kilobits per second
 *
 * @typedef {{ send: (frame: Uint8Array, beginsGroup: boolean) => void, backlog: number }} FrameSink
 */

/** The names of the codecs that this browser encodes. */
export async function encodableCodecs(/** @type {'video' | 'audio'} */ kind) {
  const names = [];
  for (const [name, codec] of Object.entries(ENCODINGS[kind])) {
    const config = { codec, width: 1280, height: 720, sampleRate: 48000, numberOfChannels: 2 };
    const { supported } = await (kind === 'video' ? VideoEncoder : AudioEncoder).isConfigSupported(config);
    if (supported) names.push(name);
  }
  return names;
}

/** The track's entry in a hang catalog. */
export function describeTrack(/** @type {TrackSettings} */ { track, codec, kilobits }) {
  const { width, height, frameRate, channelCount = 2 } = track.getSettings();
  /** @type {Record<string, string>} */
  const codecs = { ...ENCODINGS.video, ...ENCODINGS.audio };
  const common = { codec: codecs[codec], bitrate: kilobits * 1000, container: { kind: 'legacy' } };
  if (track.kind === 'audio') return { ...common, sampleRate: 48000, numberOfChannels: channelCount };
  return { ...common, codedWidth: width, codedHeight: height, framerate: frameRate };
}

/** @type {(settings: TrackSettings, frame: VideoFrame | AudioData) => object} */
function encoderConfig(settings, frame) {
  const { codec, bitrate } = describeTrack(settings);
  if (frame instanceof AudioData) {
    return { codec, bitrate, sampleRate: frame.sampleRate, numberOfChannels: frame.numberOfChannels };
  }
  // H.264 needs even sizes, which a shared window may not have.
  const size = { width: frame.displayWidth & ~1, height: frame.displayHeight & ~1 };
  // With Annex B, the parameter sets are in each keyframe, so a new size needs no new catalog.
  const annexB = { format: 'annexb' };
  const framerate = settings.track.getSettings().frameRate;
  return { codec, bitrate, ...size, framerate, latencyMode: 'realtime', avc: annexB, hevc: annexB };
}

/**
 * Encodes until the signal is aborted, and rejects if the encoder fails.
 * @type {(settings: TrackSettings, sink: FrameSink, signal: AbortSignal) => Promise<void>}
 */
export async function encodeTrack(settings, sink, signal) {
  const kind = settings.track.kind === 'video' ? 'video' : 'audio';
  /** Each track's timestamps have their own origin. This moves them to the page's clock. @type {number | undefined} */
  let shift;
  let groupAt = -Infinity;
  const beginsGroup = (/** @type {number} */ timestamp) => {
    if (timestamp - groupAt < GROUP_MICROS) return false;
    groupAt = timestamp;
    return true;
  };
  const output = (/** @type {EncodedVideoChunk | EncodedAudioChunk} */ chunk) => {
    const data = new Uint8Array(chunk.byteLength);
    chunk.copyTo(data);
    const isFirst = kind === 'video' ? chunk.type === 'key' : beginsGroup(chunk.timestamp);
    sink.send(encode(chunk.timestamp + (shift ?? 0), data), isFirst);
  };
  const failure = new AbortController();
  const callbacks = { output, error: (/** @type {Error} */ error) => failure.abort(error) };
  const encoder = kind === 'video' ? new VideoEncoder(callbacks) : new AudioEncoder(callbacks);
  let configured = '';
  const write = (/** @type {VideoFrame & AudioData} */ frame) => {
    shift ??= Math.round(performance.now() * 1000) - frame.timestamp;
    const config = /** @type {VideoEncoderConfig & AudioEncoderConfig} */ (encoderConfig(settings, frame));
    if (JSON.stringify(config) !== configured) encoder.configure(config);
    configured = JSON.stringify(config);
    if (encoder.encodeQueueSize + sink.backlog < BACKLOG_MAX[kind]) {
      encoder.encode(frame, { keyFrame: kind === 'video' && beginsGroup(frame.timestamp) });
    }
    frame.close();
  };
  const { readable } = new window.MediaStreamTrackProcessor({
    track: settings.track,
    maxBufferSize: BACKLOG_MAX[kind],
  });
  try {
    await readable.pipeTo(new WritableStream({ write }), { signal: AbortSignal.any([signal, failure.signal]) });
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    if (encoder.state !== 'closed') encoder.close();
  }
}
