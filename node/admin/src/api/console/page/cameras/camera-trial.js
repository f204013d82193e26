// @ts-check
// Tries a camera's address before it is saved, and says what this browser can do with its video.

/** @import { Child } from '../types.js' */
import { inUrl, post } from '../shell/api.js';
import { alert, h } from '../shell/dom.js';
import { sentence } from '../shell/format.js';
import { canFeed, codecName, isVideoName } from '../shared.js';

/** @typedef {{ tracks: string[], image: string | null, error: string | null, channels?: string[] }} Trial */

/** A typical codec string for each kind of video that a browser may play from a file. */
const CODEC_STRINGS = new Map([['H.264', 'avc1.42e01e'], ['H.265', 'hvc1.1.6.L93.B0'], ['AV1', 'av01.0.04M.08'], ['VP9', 'vp09.00.10.08']]);

/** Browsers play these only live. */
const LIVE_CODECS = ['M-JPEG', 'VP8'];

/** @type {(path: string, source: string, sourceNodes: string[]) => Promise<Trial>} */
export const trySource = (path, source, sourceNodes) => post(`v3/config/paths/try/${inUrl(path)}`, { source, sourceNodes });

/** @type {(trial: Trial, source: string) => Child} */
export function trialResult({ tracks, image, error }, source) {
  if (!tracks.length) {
    const mayBeWebPage = /^https?:/.test(source) && !source.includes('.m3u8');
    return [
      alert('error', h('strong', {}, 'The camera cannot be read. '), sentence(error || '')),
      mayBeWebPage && h('p', {}, 'This may be the camera’s web page. Enter only its host, such as 192.168.1.20, to use ONVIF, or else its RTSP address.'),
    ];
  }
  const picture = image && /** @type {HTMLImageElement} */ (h('img.trial', { alt: 'The picture of the camera' }));
  if (picture) {
    picture.src = URL.createObjectURL(new Blob([Uint8Array.from(atob(image), (byte) => byte.charCodeAt(0))], { type: 'image/jpeg' }));
    picture.onload = () => URL.revokeObjectURL(picture.src);
  }
  return [picture, alert(error ? 'warning' : 'ok', h('strong', {}, 'The camera works. '), `It sends ${tracks.map(codecName).join(' and ')}.`, error && ` There is no picture: ${error}.`)];
}

/** The video among these tracks whose recordings this browser cannot play, and whether it plays it live. */
export function unplayableVideo(/** @type {string[]} */ tracks) {
  const codec = tracks.map(codecName).find(isVideoName);
  return codec && !canFeed(CODEC_STRINGS.get(codec) ?? codec) ? { codec, playsLive: LIVE_CODECS.includes(codec) } : null;
}

export function unplayableWarning(/** @type {string[]} */ tracks) {
  const video = unplayableVideo(tracks);
  return video && alert('warning', `This browser cannot play ${video.playsLive ? 'recordings of ' : ''}${video.codec}. `
    + 'It shows such footage as pictures, and clips need a program such as VLC. Set the camera to H.264 if it has that.');
}
