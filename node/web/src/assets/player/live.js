// @ts-check
// Connects the live transports to the fallback and the retry loop.

/** @import { Outcome, TransportHost } from './attempt.js' */
import { codecName, isVideoName } from '../common/codecs.js';
import { StoredText } from '../common/dom.js';
import { fileBelow } from '../common/requests.js';
import { Trouble } from '../common/trouble.js';
import { delay } from '../common/waiting.js';
import { playHls } from '../hls/transport.js';
import { playMoq } from '../moq/transport.js';
import { playWebRtc } from '../webrtc/transport.js';
import { runAttempt } from './attempt.js';
import { Display } from './display.js';
import { TransportFallback } from './fallback.js';
import { followClosedCaptions, playMjpeg, playSocket } from './socket.js';

/**
 * @typedef {object} PlayerRequest
 * @property {URL} source
 * @property {Record<string, string>} headers the viewer's credentials
 * @property {string[]} transports
 * @property {string} rendition preferred to the original
 * @property {boolean} wantsAudio
 * @property {string} language of the audio; empty for the default
 * @property {boolean} wantsData
 * @property {boolean} wantsClosedCaptions
 * @property {number} delay the seconds for which frames wait for their messages
 * @property {boolean} hasLoginForm a refusal then shows the form at once, although another protocol might be allowed
 * @property {string[] | null} nodes other nodes for WebRTC; null to stay on this one
 *
 * @typedef {object} LiveParts
 * @property {(file: string) => URL} url the URL of a file below the path, with the query of `src`
 * @property {string[]} knownVideo the video codecs that earlier transports could not play
 * @property {boolean} takesOver another transport has just been disconnected, and cannot play the stream any more
 * @property {Map<string, any>} memory what transports keep between their attempts, by URL
 * @property {AbortSignal} lifetime ends with the last attempt
 *
 * @typedef {TransportHost & PlayerRequest & LiveParts} LiveHost
 */

/** @type {Map<string, (host: LiveHost) => Promise<unknown>>} */
const TRANSPORTS = new Map(Object.entries({ moq: playMoq, webrtc: playWebRtc, websocket: playSocket, hls: playHls, mjpeg: playMjpeg }));

/** Milliseconds to wait for a server that may only refuse this page. */
const ORIGIN_TIMEOUT = 1000;

/**
 * Returns the attempt that the retry loop repeats.
 * @type {(request: PlayerRequest, display: Display, lifetime: AbortSignal) => () => Promise<Outcome>}
 */
export function liveRounds(request, display, lifetime) {
  const memory = new Map();
  const fallback = new TransportFallback(request, {
    blockedAt: (name) => new StoredText('sessionStorage', `weft-blocked ${name} ${request.source.origin}`),
    async wait(milliseconds, signal) {
      // A change of transport would replace a paused picture.
      do await delay(milliseconds, signal); while (display.isPaused);
    },
    attempt({ name, rendition }, signal, { isProbe, knownVideo = [], takesOver = false, ...options }) {
      const url = (/** @type {string} */ file) => {
        const own = fileBelow(request.source, file);
        if (rendition) own.searchParams.set('rendition', rendition);
        return own;
      };
      const transport = async (/** @type {TransportHost} */ host) => {
        const play = TRANSPORTS.get(name);
        if (!play) throw Trouble.of('off');
        const leaveOut = (/** @type {string[]} */ codecs) => host.leaveOut(codecs.filter((codec) => request.wantsAudio || isVideoName(codecName(codec))));
        const liveHost = { ...request, ...host, leaveOut, url, knownVideo, takesOver, memory, lifetime };
        // They are a viewer of their own, which must not take the place of the video on a path with a limit.
        const addCaptions = () => followClosedCaptions(liveHost);
        const once = { once: true, signal: host.signal };
        const mayHaveCaptions = !isProbe && name !== 'mjpeg';
        if (request.wantsClosedCaptions && mayHaveCaptions) host.video.addEventListener('loadedmetadata', addCaptions, once);
        return play(liveHost);
      };
      return runAttempt(name, transport, isProbe ? new Display(() => {}) : display, signal, options);
    },
  });
  return async () => {
    if (!/^https?:$/.test(request.source.protocol)) return { trouble: Trouble.of('address', { final: true }), hasWorked: false };
    const outcome = await fallback.round(lifetime);
    const isRefused = outcome.trouble.kind === 'silent' && await isOriginRefused(request.source, lifetime);
    return isRefused ? { ...outcome, trouble: Trouble.of('origin') } : outcome;
  };
}

/**
 * A browser reports a refused origin like a dead server. But only a live one answers a request that needs no permission.
 * @type {(source: URL, lifetime: AbortSignal) => Promise<boolean>}
 */
async function isOriginRefused(source, lifetime) {
  if (source.origin === location.origin) return false;
  // This request is invalid, so it starts nothing.
  const url = Object.assign(fileBelow(source, 'snapshot.jpg'), { search: 'width=0' });
  const ask = (/** @type {RequestMode} */ mode) => fetch(url, { mode, credentials: 'omit', signal: lifetime }).then(() => true, () => false);
  return Promise.race([ask('no-cors').then(async (isUp) => isUp && !await ask('cors')), delay(ORIGIN_TIMEOUT, lifetime).then(() => false, () => false)]);
}
