// @ts-check
// HLS for `<weft-player>`, through Media Source Extensions, or natively on Safari.

/** @import { LiveHost } from '../player/live.js' */
import { mediaType } from '../common/codecs.js';
import { findLanguage, offeredLanguages } from '../common/languages.js';
import { Trouble } from '../common/trouble.js';
import { nextEvent } from '../common/waiting.js';
import { hasMse } from '../player/mse.js';
import { isWebKit } from '../player/steering.js';
import { HlsPlayback, reportCodecs } from './playback.js';
import { HlsSession } from './session.js';

export async function playHls(/** @type {LiveHost} */ host) {
  const { video, signal, memory } = host;
  const isNative = video.canPlayType('application/vnd.apple.mpegurl') !== '' && (isWebKit() || !hasMse());
  if (!isNative && !hasMse()) throw Trouble.of('incapable');
  const { href } = host.url('index.m3u8');
  /** @type {HlsSession} */
  const session = memory.get(href) ?? new HlsSession(host);
  memory.set(href, session);
  let willRestart = false;
  signal.addEventListener('abort', () => willRestart || session.end());
  try {
    await (isNative ? playNatively(host, session) : new HlsPlayback(host, session).run());
  } catch (error) {
    willRestart = error instanceof Trouble && !error.isLasting && error.kind !== 'undecodable';
    throw error;
  }
}

async function playNatively(/** @type {LiveHost} */ host, /** @type {HlsSession} */ session) {
  const { video, signal } = host;
  const codecs = (await session.load(signal)).variants.flatMap((one) => one.codecs);
  if (codecs.length) reportCodecs(host, codecs, codecs.filter((codec) => video.canPlayType(mediaType([codec])) !== ''));
  signal.throwIfAborted();
  video.addEventListener('loadedmetadata', () => chooseNativeAudio(host), { signal });
  video.src = session.url.href;
  // An iPhone loads nothing unless it is asked to.
  video.load();
  await nextEvent(video, 'ended', signal);
}

function chooseNativeAudio(/** @type {LiveHost} */ { video, language, report }) {
  const tracks = Array.from(video.audioTracks ?? []);
  const languages = offeredLanguages(tracks.map((track) => track.language));
  report({ languages });
  const wanted = findLanguage(languages, language);
  const chosen = tracks.find((track) => track.language === wanted);
  if (chosen) for (const track of tracks) track.enabled = track === chosen;
}
