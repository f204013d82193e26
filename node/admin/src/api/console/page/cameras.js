// @ts-check
// What the wall and a camera's page share: the live player, and the mark of recording.

/** @import { Camera } from './types.js' */
import { authorizationHeader, inUrl, nodeUrl } from './api.js';
import { h } from './dom.js';

export const hasVideo = (/** @type {string[]} */ tracks) => tracks.some((track) => isVideoName(codecName(track)));

/** @type {(camera: Camera, attributes: Record<string, string | boolean>) => HTMLElement} */
export function livePlayer({ name, smallRendition }, attributes) {
  const src = nodeUrl(`console/media/${inUrl(name)}`).href;
  return h('weft-player', { 'data-key': name, src, authorization: authorizationHeader(), 'small-rendition': smallRendition || false, ...attributes });
}

export function recordingMark(/** @type {Camera} */ { recording }) {
  const text = { recording: 'Recording', stopped: 'Not being recorded' }[recording];
  return text && h('span.recording', { 'data-recording': recording }, text);
}

/** The name to show for each path. */
export const titles = (/** @type {Camera[]} */ cameras) => new Map(cameras.map(({ name, title }) => [name, title || name]));
