// @ts-check
// The contract between `<weft-player>` and the protocols, each of which adds its transports to `TRANSPORTS`.

/**
 * @typedef {object} TransportHost
 * @property {HTMLVideoElement} video
 * @property {AbortSignal} signal ends the attempt
 * @property {(file: string) => URL} url the URL of a file below the path, with the query of `src`
 * @property {Record<string, string>} headers the viewer's credentials
 * @property {boolean} wantsAudio
 * @property {(codecs: string[]) => void} leaveOut reports the codecs that will not be played, while others are
 * @property {string[]} knownVideo the video codecs that earlier transports could not play
 * @property {() => void} keepFrame to be called before the video's source changes
 *
 * @typedef {(host: TransportHost) => Promise<unknown>} Transport plays until it fails with a Trouble
 */

/** @type {Map<string, Transport>} */
const TRANSPORTS = new Map();

/**
 * @typedef {Pick<TransportHost, 'signal' | 'url' | 'headers'> & { microphone: MediaStreamTrack, started: () => void }} TalkHost
 *
 * A protocol that can publish sets `send`, which talks until it is aborted or fails with a Trouble.
 * @type {{ send: ((host: TalkHost) => Promise<unknown>) | null }}
 */
const TALK = { send: null };

/** The URL of a file below a path's URL, with its query. */
function fileBelow(/** @type {URL} */ source, /** @type {string} */ file) {
  const url = new URL(source);
  url.pathname = `${url.pathname.replace(/\/+$/, '')}/${file}`;
  return url;
}
