// @ts-check
// Explains why recordings cannot be played, and offers to turn playback on.

/** @import { Camera, Child } from '../types.js' */
import { get } from '../shell/api.js';
import { openChange } from '../shell/change.js';
import { alert, h } from '../shell/dom.js';
import { Loaded } from '../shell/loaded.js';

/** The states of a camera that is meant to be recorded. */
export const RECORDED = ['recording', 'armed', 'stopped', 'waiting'];

export const START_PLAYBACK = { method: 'PATCH', path: 'v3/config/global/patch', body: { playback: true }, failure: 'But playback could not be turned on.' };

export const playbackEffect = () => h('p', {},
  'The playback server starts, so that the timeline can play recordings. They are open to whoever has the permission playback.');

export const isPlaybackOff = async () => !(await get('v3/config/global/get')).playback;

/** @type {Loaded<boolean>} */
const isOff = new Loaded();
for (const event of ['changed', 'hashchange']) window.addEventListener(event, () => isOff.clear());

/**
 * For administrators, on the page of a camera without a timeline.
 * @type {(camera: Camera, onStarted: () => void) => Child}
 */
export function playbackOffer({ name, recording }, onStarted) {
  if (!RECORDED.includes(recording) || !isOff.use(name, isPlaybackOff).value) return null;
  const done = () => {
    onStarted();
    return 'Playback is on.';
  };
  const plan = async () => ({ step: null, followUp: START_PLAYBACK, effects: playbackEffect(), done });
  const onclick = () => openChange({ title: 'Turn playback on?', verb: 'Turn on', edits: null, plan });
  return alert('notice', 'Its recordings have no timeline, because playback is off on this server. ', h('button', { onclick }, 'Turn playback on…'));
}
