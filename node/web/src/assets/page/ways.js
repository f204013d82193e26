// @ts-check
// Suggests other ways to play the codecs that this browser cannot play here.

import { codecName } from '../common/codecs.js';
import { part } from './page.js';

/** The most common codec string for each codec, used to probe HLS support. */
const TYPES = {
  'H.264': 'avc1.42e01e', 'H.265': 'hvc1.1.6.L93.B0', AV1: 'av01.0.04M.08', VP9: 'vp09.00.10.08', AAC: 'mp4a.40.2', MP3: 'mp4a.6B',
  Opus: 'opus', 'AC-3': 'ac-3', 'E-AC-3': 'ec-3', FLAC: 'flac',
};

/** For each player page: its label, the port offset to the other page, and the codecs that this browser supports there. */
const PAGES = {
  hls: {
    title: 'over HLS',
    toOther: 1,
    takes: () => Object.entries(TYPES).filter(([, type]) => part('video', 'video').canPlayType(`video/mp4; codecs="${type}"`)).map(([name]) => name),
  },
  webrtc: {
    title: 'over WebRTC',
    toOther: -1,
    takes() {
      if (!window.RTCRtpReceiver) return [];
      const known = ['video', 'audio'].map((kind) => RTCRtpReceiver.getCapabilities(kind));
      const names = known.flatMap((one) => (one ? one.codecs : [])).map(({ mimeType }) => codecName(mimeType.split('/')[1]));
      return [...names, 'G.711'];
    },
  },
};

/** @typedef {keyof typeof PAGES | 'moq'} PageKind */

/**
 * Lists other ways to play these codecs. The other player page is included if it responds on the adjacent port.
 * @param {PageKind} own this page
 * @param {string[]} codecs display names
 * @returns {Promise<{ title: string, url?: string }[]>}
 */
export async function alternatives(own, codecs) {
  const stream = { title: 'in an RTSP player such as VLC', url: streamAddress(own) };
  // That page has tried the transports of the others itself.
  if (own === 'moq') return [stream];
  const other = own === 'hls' ? PAGES.webrtc : PAGES.hls;
  const url = new URL(location.href);
  url.port = String(Number(location.port) + PAGES[own].toOther);
  // Behind a proxy, the other page's URL cannot be guessed.
  const isThere = location.port !== '' && codecs.some((one) => other.takes().includes(one)) && await answers(url);
  return isThere ? [{ title: other.title, url: url.href }, stream] : [stream];
}

/**
 * Whether a page exists at this URL and is reachable from this browser.
 * @param {URL} url
 */
async function answers(url) {
  try {
    const { ok, status } = await fetch(url, { method: 'HEAD', cache: 'no-store' });
    return ok || status === 401;
  } catch {
    return false;
  }
}

/**
 * Guesses the RTSP URL: if this page is on its default port, RTSP probably is too.
 * @param {PageKind} own
 */
function streamAddress(own) {
  const isUsual = location.port === { hls: '8888', webrtc: '8889', moq: '8892' }[own];
  return isUsual ? `rtsp://${location.hostname}:8554${location.pathname.replace(/\/$/, '')}` : undefined;
}
