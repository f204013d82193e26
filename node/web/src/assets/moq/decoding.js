// @ts-check
// Decodes the CMAF tracks of a hang catalog with WebCodecs.

import { isVideo } from '../common/codecs.js';
import { describeTracks, onlySample } from '../common/mp4.js';
import { Trouble } from '../common/trouble.js';
import { fromHex } from './connection.js';

/** If more frames wait for the decoder when a group begins, they are dropped. */
const BACKLOG_MAX = 30;

/** Microseconds by which audio may leave its timeline before the decoder is told. */
const AUDIO_JUMP_MIN = 20000;

/**
 * An entry of the catalog. Its other fields are those of a decoder's configuration.
 * @typedef {{ codec: string, description?: string, container: { init: string } }} Rendition
 * @typedef {(frame: Uint8Array, isFirst: boolean) => void} Decode
 */

/** @type {(rendition: Pick<Rendition, 'codec' | 'description'>) => VideoDecoderConfig & AudioDecoderConfig} */
const configOf = ({ description, ...fields }) => ({
  sampleRate: 48000,
  numberOfChannels: 2,
  ...fields,
  ...(description && { description: fromHex(description) }),
  optimizeForLatency: true,
});

export async function canDecode(/** @type {Pick<Rendition, 'codec' | 'description'>} */ rendition) {
  const decoder = isVideo(rendition.codec) ? window.VideoDecoder : window.AudioDecoder;
  const result = await decoder?.isConfigSupported(configOf(rendition)).catch(() => null);
  return Boolean(result?.supported);
}

/** @type {(rendition: Rendition) => (frame: Uint8Array) => ReturnType<typeof onlySample>} */
function sampleReader({ container }) {
  const [track] = describeTracks(Uint8Array.from(atob(container.init), (byte) => byte.charCodeAt(0)));
  return (frame) => onlySample(frame, track);
}

/** @type {(decoder: VideoDecoder | AudioDecoder, signal: AbortSignal) => void} */
function closeWith(decoder, signal) {
  signal.addEventListener('abort', () => decoder.state === 'closed' || decoder.close());
}

/** @type {(rendition: Rendition, output: (frame: VideoFrame) => void, fail: (error: Trouble) => void, signal: AbortSignal) => Decode} */
export function videoDecoder(rendition, output, fail, signal) {
  const read = sampleReader(rendition);
  const decoder = new VideoDecoder({ output, error: () => fail(Trouble.of('undecodable')) });
  closeWith(decoder, signal);
  return (frame, isFirst) => {
    if (decoder.state === 'closed') return;
    if (isFirst && decoder.decodeQueueSize > BACKLOG_MAX) decoder.reset();
    if (decoder.state === 'unconfigured') decoder.configure(configOf(rendition));
    const { micros, data } = read(frame);
    try {
      decoder.decode(new EncodedVideoChunk({ type: isFirst ? 'key' : 'delta', timestamp: micros, data }));
    } catch {
      // A decoder refuses to start at some keyframes that other transports can play.
      fail(Trouble.of('undecodable'));
    }
  };
}

/** @type {(rendition: Rendition, output: (frame: AudioData) => void, fail: (error: Trouble) => void, signal: AbortSignal) => Decode} */
export function audioDecoder(rendition, output, fail, signal) {
  const read = sampleReader(rendition);
  const decoder = new AudioDecoder({ output, error: () => fail(Trouble.of('undecodable')) });
  closeWith(decoder, signal);
  /** The time that the decoder would give the next frame. It counts samples from its first frame, and ignores gaps. */
  let counted = Infinity;
  return (frame) => {
    if (decoder.state === 'closed') return;
    const { micros, durationMicros, data } = read(frame);
    if (Math.abs(micros - counted) > AUDIO_JUMP_MIN) {
      decoder.configure(configOf(rendition));
      counted = micros;
    }
    counted += durationMicros;
    decoder.decode(new EncodedAudioChunk({ type: 'key', timestamp: micros, data }));
  };
}
