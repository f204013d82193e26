// @ts-check
// Requests playlists and segments.

/** @import { Media } from './playlist.js' */
import { Trouble, readError } from '../common/trouble.js';
import { delay } from '../common/waiting.js';
import { parseMedia } from './playlist.js';

/**
 * @param {URL} url
 * @param {AbortSignal} signal
 * @param {Record<string, string>} [headers]
 */
export async function get(url, signal, headers = {}) {
  let response;
  try {
    response = await fetch(url, { signal, headers, cache: 'no-store', credentials: 'same-origin' });
  } catch (error) {
    throw signal.aborted ? error : Trouble.unanswered(url);
  }
  // The server keeps serving the last playlist for players that can only wait. This one shows a message instead.
  if (response.headers.get('weft-publisher') === 'gone') throw Trouble.of('nobody');
  if (response.ok) return response;
  // Only the first request is authenticated, so a later 401 means that the session has ended.
  if (response.status === 401 && !url.pathname.endsWith('/index.m3u8')) throw Trouble.of('ended');
  throw Trouble.answered(await readError(response), 'Authorization' in headers);
}

/**
 * Loads a media playlist.
 * @param {URL} base
 * @param {AbortSignal} signal
 * @param {{ list: Media, number: number, part: number } | null | undefined} awaited the last playlist, and the part to wait for
 */
export async function loadPlaylist(base, signal, awaited) {
  const url = new URL(base);
  // With renditions, the URIs select whole segments. This player can judge a link by parts too.
  url.searchParams.delete('parts');
  if (awaited && awaited.list.blocking) {
    url.searchParams.set('_HLS_msn', String(awaited.number));
    url.searchParams.set('_HLS_part', String(awaited.part));
  } else if (awaited) {
    await delay(awaited.list.target * 500, signal);
  }
  return parseMedia(await (await get(url, signal)).text(), url);
}
