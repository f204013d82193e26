// @ts-check
// Delays the video to match the audio. Browsers do that too, but only by about 10 ms per second, and some publishers' audio is
// half a second late.

import { delay } from '../common/waiting.js';
import { POLL_INTERVAL } from './connection.js';

/** Milliseconds over which the skew is averaged before each correction. */
const SYNC_INTERVAL = 1000;
/** Video that is within this many milliseconds of its audio is left alone. */
const SKEW_TOLERANCE = 10;
/** About how many milliseconds longer audio takes than video from its estimated playout time to the viewer. */
const OUTPUT_DELAY = 15;
/** A frame leaves the jitter buffer up to this many milliseconds before its target, to be decoded and rendered. */
const RENDER_TIME_MAX = 50;
/** The largest `jitterBufferTarget` that browsers accept, in milliseconds. */
const VIDEO_DELAY_MAX = 4000;

/**
 * @typedef {{ video: Record<string, number>, audio: Record<string, number> }} InboundStats
 *
 * @param {RTCPeerConnection} pc
 * @returns {Promise<InboundStats>}
 */
async function inboundStats(pc) {
  const all = [...(await pc.getStats()).values()].filter(({ type }) => type === 'inbound-rtp');
  const of = (/** @type {string} */ wanted) => all.find(({ kind }) => kind === wanted) || {};
  return { video: of('video'), audio: of('audio') };
}

/**
 * The mean of a jitter buffer's cumulative delay between two readings, in milliseconds. NaN if it is unknown.
 * @param {string} name
 * @param {Record<string, number>} from
 * @param {Record<string, number>} to
 */
const meanDelay = (name, from, to) => (1000 * (to[name] - from[name])) / (to.jitterBufferEmittedCount - from.jitterBufferEmittedCount);

/**
 * Measures for one interval how far the video is ahead of the audio, and corrects it.
 * @param {RTCPeerConnection} pc
 * @param {RTCRtpReceiver} receiver the video's
 * @param {AbortSignal} signal
 */
async function correctSkew(pc, receiver, signal) {
  const readings = [await inboundStats(pc)];
  while (readings.length <= SYNC_INTERVAL / POLL_INTERVAL) {
    await delay(POLL_INTERVAL, signal);
    readings.push(await inboundStats(pc));
  }
  const [first, last] = [readings[0], readings[readings.length - 1]];
  const skews = readings.map(({ video, audio }) => video.estimatedPlayoutTimestamp - audio.estimatedPlayoutTimestamp);
  const skew = skews.reduce((all, one) => all + one) / skews.length;
  // The browser delays audio if it finds the video late. Following that would let both delays grow without end.
  const [target, minimum] = ['jitterBufferTargetDelay', 'jitterBufferMinimumDelay'].map((name) => meanDelay(name, first.audio, last.audio));
  const error = skew + OUTPUT_DELAY - (target - minimum);
  const present = Math.min(receiver.jitterBufferTarget || Infinity, meanDelay('jitterBufferDelay', first.video, last.video) + RENDER_TIME_MAX);
  // The figures are unknown if a track has stalled, or if this browser lacks the statistics.
  if (!Number.isFinite(present + error) || Math.abs(error) <= SKEW_TOLERANCE) return;
  receiver.jitterBufferTarget = Math.min(Math.max(present + error, 0), VIDEO_DELAY_MAX);
  // The estimated playout times follow a second later.
  await delay(SYNC_INTERVAL, signal);
}

/**
 * Keeps a reader's tracks in step while its audio is heard. Rejects when the signal is aborted.
 * @param {() => RTCPeerConnection | null} connection returns the current connection
 * @param {() => boolean} isHeard
 * @param {AbortSignal} signal
 */
export async function keepLipSync(connection, isHeard, signal) {
  for (;;) {
    const pc = connection();
    const receiver = pc && pc.getReceivers().find(({ track }) => track.kind === 'video');
    // It fails if the connection closes meanwhile.
    if (receiver && isHeard() && await correctSkew(pc, receiver, signal).then(() => true, () => false)) continue;
    if (receiver && receiver.jitterBufferTarget) receiver.jitterBufferTarget = null;
    await delay(POLL_INTERVAL, signal);
  }
}
