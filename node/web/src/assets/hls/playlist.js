// @ts-check
// Reads playlists (RFC 8216bis).

import { isVideo } from '../common/codecs.js';
import { findLanguage, offeredLanguages } from '../common/languages.js';
import { Trouble } from '../common/trouble.js';

/**
 * @typedef {object} Variant
 * @property {URL} url
 * @property {string[]} codecs
 * @property {string} [group] the audio group
 * @property {number} bandwidth the peak, in bits per second
 * @property {number} average
 * @property {number} width
 * @property {number} height
 *
 * @typedef {{ url: URL, group: string, language: string, isDefault: boolean, isMain: boolean }} Sound
 *
 * @typedef {{ url: URL, duration: number, independent: boolean, gap: boolean }} Part
 *
 * @typedef {object} Segment
 * @property {number} number
 * @property {URL | null} url null while the segment is incomplete
 * @property {number} duration in seconds
 * @property {Part[]} parts
 * @property {URL | null} map the initialization segment
 * @property {boolean} gap
 * @property {number | null} date the start time, in milliseconds
 *
 * @typedef {object} Media
 * @property {Segment[]} segments
 * @property {number} target the target duration, in seconds
 * @property {number} holdBack the distance to keep from the live edge, in seconds
 * @property {boolean} blocking whether the server supports blocking reloads
 * @property {boolean} independent whether every segment starts with a keyframe
 * @property {URL | null} hint the preload hint
 */

/**
 * Attributes of a tag: `A=1,B="x,y"`.
 * @param {string} text
 * @returns {Record<string, string | undefined>}
 */
const attributes = (text) => Object.fromEntries(
  [...text.matchAll(/([A-Z0-9-]+)=("[^"]*"|[^,]*)/g)].map(([, key, value]) => [key, value.replace(/"/g, '')]),
);

/**
 * @param {string} text
 * @param {URL} base
 */
export function parseMultivariant(text, base) {
  const lines = text.split('\n').map((line) => line.trim());
  /** @type {Variant[]} */
  const variants = [];
  /** @type {Sound[]} */
  const sounds = [];
  lines.forEach((line, at) => {
    const values = attributes(line);
    if (line.startsWith('#EXT-X-STREAM-INF:')) {
      const [width, height] = (values.RESOLUTION || '0x0').split('x').map(Number);
      const rates = { bandwidth: Number(values.BANDWIDTH), average: Number(values['AVERAGE-BANDWIDTH'] || values.BANDWIDTH) };
      const codecs = (values.CODECS || '').split(',').filter(Boolean);
      const url = new URL(lines[at + 1], base);
      // The lowest variant is listed twice, for hls.js.
      if (variants.some((one) => one.url.href === url.href && one.group === values.AUDIO)) return;
      variants.push({ url, codecs, group: values.AUDIO, width, height, ...rates });
    } else if (line.startsWith('#EXT-X-MEDIA:') && values.TYPE === 'AUDIO' && values.URI) {
      sounds.push({
        url: new URL(values.URI, base),
        group: values['GROUP-ID'] || '',
        language: values.LANGUAGE || '',
        isDefault: values.DEFAULT === 'YES',
        isMain: !values.CHARACTERISTICS,
      });
    }
  });
  return { variants, sounds };
}

/**
 * Picks the first fully playable variant, or else a partly playable one. Returns the variants that differ from it only
 * in quality, best first, the URLs of their audio renditions in order of preference, and the playable languages.
 * @param {ReturnType<typeof parseMultivariant>} list
 * @param {(codec: string) => boolean} canPlay
 * @param {string} [wantedLanguage]
 */
export function choose({ variants, sounds }, canPlay, wantedLanguage = '') {
  const playable = variants.filter(({ codecs }) => codecs.every(canPlay));
  const playableSounds = sounds.filter((sound) => playable.some(({ group }) => group === sound.group));
  const languages = offeredLanguages(playableSounds.map((sound) => sound.language));
  const language = findLanguage(languages, wantedLanguage);
  // Each audio codec has its own variant, and the languages may differ in theirs.
  const hasLanguage = (/** @type {Variant} */ { group }) => sounds.some((one) => one.group === group && one.language === language);
  const best = playable.find(hasLanguage) || playable[0] || variants.find(({ codecs }) => codecs.some(canPlay)) || variants[0];
  if (!best) throw Trouble.of('beginning');
  const rank = (/** @type {Sound} */ sound) => (sound.language === language ? 2 + Number(sound.isMain) : Number(sound.isDefault));
  const own = sounds.filter(({ group }) => group === best.group).sort((a, b) => rank(b) - rank(a));
  // Without video, the variant is one of its own audio renditions.
  if (own.some(({ url }) => url.href === best.url.href)) return { qualities: [{ ...best, url: own[0].url }], sounds: [], languages };
  const families = (/** @type {Variant} */ { codecs }) => codecs.map((codec) => (isVideo(codec) ? 'video' : codec.split('.')[0])).join();
  const isAlike = (/** @type {Variant} */ one) => one.group === best.group && families(one) === families(best) && one.codecs.every(canPlay);
  const qualities = variants.filter((one) => one === best || isAlike(one)).sort((a, b) => b.average - a.average);
  return { qualities, sounds: own.map(({ url }) => url), languages };
}

/**
 * Finds the last keyframe at or before a position, and counts the parts in between. Without parts, the playlist does not
 * tell where keyframes are, so the previous segment is taken unless all start with one.
 * @param {Media} list
 * @param {number} number
 * @param {number} part
 * @returns {{ number: number, part: number, behind: number } | null}
 */
export function keyframeBefore({ segments, blocking, independent }, number, part) {
  if (!blocking) {
    const start = segments.find((one) => !one.gap && one.number >= number - (independent ? 0 : 1));
    return start ? { number: start.number, part: 0, behind: 0 } : null;
  }
  const all = segments.flatMap((one) => one.parts.map(({ independent: isKey }, at) => ({ number: one.number, part: at, isKey })));
  const passed = all.filter((one) => one.number < number || (one.number === number && one.part <= part));
  const at = passed.map(({ isKey }) => isKey).lastIndexOf(true);
  if (at < 0) return null;
  // The parts of the last segment that this playlist has yet to list count too.
  const last = passed[passed.length - 1];
  const unlisted = last.number === number ? part - last.part : part + 1;
  return { number: passed[at].number, part: passed[at].part, behind: passed.length - 1 - at + unlisted };
}

/**
 * @param {string} text
 * @param {URL} base
 * @returns {Media}
 */
export function parseMedia(text, base) {
  /** @type {Media} */
  const list = { segments: [], target: 1, holdBack: 0, blocking: false, independent: false, hint: null };
  /** @param {string | undefined} uri */
  const url = (uri) => new URL(uri || '', base);
  /** @returns {Omit<Segment, 'number' | 'map'>} */
  const blank = () => ({ url: null, duration: 0, parts: [], gap: false, date: null });
  let [number, hasParts, segment] = [0, false, blank()];
  /** @type {URL | null} */
  let map = null;
  for (const line of text.split('\n').map((one) => one.trim())) {
    const value = line.slice(line.indexOf(':') + 1);
    const values = attributes(value);
    if (line.startsWith('#EXT-X-TARGETDURATION:')) list.target = Number(value);
    else if (line.startsWith('#EXT-X-MEDIA-SEQUENCE:')) number = Number(value);
    else if (line.startsWith('#EXT-X-PART-INF:')) hasParts = true;
    else if (line.startsWith('#EXT-X-INDEPENDENT-SEGMENTS')) list.independent = true;
    else if (line.startsWith('#EXT-X-SERVER-CONTROL:')) {
      list.holdBack = Number(values['PART-HOLD-BACK'] || 0);
      list.blocking = values['CAN-BLOCK-RELOAD'] === 'YES';
    } else if (line.startsWith('#EXT-X-MAP:')) map = url(values.URI);
    else if (line.startsWith('#EXT-X-PROGRAM-DATE-TIME:') || line.startsWith('#WEFT-DATE:')) segment.date = Date.parse(value);
    else if (line.startsWith('#EXT-X-GAP')) segment.gap = true;
    else if (line.startsWith('#EXTINF:')) segment.duration = parseFloat(value);
    else if (line.startsWith('#EXT-X-PART:')) {
      segment.parts.push({ url: url(values.URI), duration: Number(values.DURATION), independent: values.INDEPENDENT === 'YES', gap: values.GAP === 'YES' });
    } else if (line.startsWith('#EXT-X-PRELOAD-HINT:')) list.hint = url(values.URI);
    else if (line && !line.startsWith('#')) {
      // Playback must not start in the parts of a gap.
      list.segments.push({ ...segment, parts: segment.gap ? [] : segment.parts, number, map, url: url(line) });
      number += 1;
      segment = blank();
    }
  }
  // The open segment has parts but no URL yet.
  if (hasParts) list.segments.push({ ...segment, number, map });
  return list;
}
