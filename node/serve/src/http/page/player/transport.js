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
