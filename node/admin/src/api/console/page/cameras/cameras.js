// @ts-check
// Parts of both the wall and a camera's page: the live source, its problem, and the mark of recording.

/** @import { Camera } from '../types.js' */
import { inUrl, nodeUrl } from '../shell/api.js';
import { h } from '../shell/dom.js';
import { sentence, time } from '../shell/format.js';
import { codecName, isVideoName } from '../shared.js';

export const hasVideo = (/** @type {string[]} */ tracks) => tracks.some((track) => isVideoName(codecName(track)));

/** The attributes of a camera's `<weft-player>`. */
export const liveSource = (/** @type {Camera} */ { name, smallRendition }) => ({
  src: nodeUrl(`console/media/${inUrl(name)}`).href, 'small-rendition': smallRendition ?? '',
});

/** Why a camera in this state has no picture. */
export const STATE_WORDS = new Map([
  ['disabled', 'Disabled'], ['waiting', 'Waiting for its encoder'], ['idle', 'Idle until somebody watches'], ['connecting', 'Connecting'], ['failing', 'No picture'],
  ['unknown', 'No report from its node'],
]);

/** The state or a problem is shown in place of the player's own message, which knows less. */
export function problemNote(/** @type {Camera} */ { kind, state, ready, offlineSince, problems: [problem] = [] }) {
  /** @type {(headline: string, cause?: string | null, isExpected?: boolean) => HTMLElement} */
  const note = (headline, cause, isExpected = false) => h('div.trouble', { 'data-covers': !ready, 'data-expected': isExpected },
    h('strong', {}, headline), cause && h('span', { title: cause }, sentence(cause)));
  const words = STATE_WORDS.get(state) ?? 'No picture';
  if (state === 'disabled') return note(words, 'it has no picture until an administrator enables it', true);
  if (state === 'waiting' && !ready && kind !== 'footage') return note(words, offlineSince && `no picture since ${time(offlineSince)}`, !offlineSince);
  if (problem) return note(`${ready ? problem.title : 'No picture'} since ${time(problem.since)}`, problem.cause);
  return state === 'failing' && !ready && note(words);
}

export function recordingMark(/** @type {Camera} */ { recording, problems = [] }) {
  const isMissed = ['stopped', 'waiting'].includes(recording) || problems.some(({ code }) => code === 'notRecorded');
  if (isMissed) return h('span.recording', { 'data-recording': 'stopped' }, 'Not being recorded');
  return recording === 'recording' && h('span.recording', { 'data-recording': recording }, 'Recording');
}
