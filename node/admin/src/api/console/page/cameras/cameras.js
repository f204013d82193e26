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

/** A problem is shown in place of the player's own message, which knows less. */
export function problemNote(/** @type {Camera} */ { ready, offlineSince, problems = [] }) {
  const absence = { title: '', since: offlineSince ?? '', cause: 'no camera or encoder is publishing to it' };
  const problem = offlineSince && !ready ? absence : problems[0];
  return problem && h('div.trouble', { 'data-covers': !ready },
    h('strong', {}, `${ready ? problem.title : 'No picture'} since ${time(problem.since)}`),
    problem.cause && h('span', { title: problem.cause }, sentence(problem.cause)));
}

export function recordingMark(/** @type {Camera} */ { recording, problems = [] }) {
  const isMissed = ['stopped', 'waiting'].includes(recording) || problems.some(({ code }) => code === 'notRecorded');
  if (isMissed) return h('span.recording', { 'data-recording': 'stopped' }, 'Not being recorded');
  return recording === 'recording' && h('span.recording', { 'data-recording': recording }, 'Recording');
}
