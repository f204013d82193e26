// @ts-check
// Plays a path by embedding the node's player page: WebRTC first, then HLS as a fallback. The iframe has a different origin, so it
// cannot see the console's credentials and asks for its own if reading requires a login.

/** @import { Frame, Path } from './types.js' */
import { h, panel, redraw } from './dom.js';
import { closeRecordings, recordings } from './recordings.js';

/** Milliseconds that a live path may take to play before the next protocol is tried. */
const FALL_BACK_AFTER = 8000;

/** Player states in which the protocol can never work, and states in which it is playing or waiting for a password. */
const [HOPELESS, FINE] = [['unplayable', 'incapable', 'undecodable'], ['', 'refused', 'wrong']];

const stopped = () => ({ index: -1, isChosen: false, cause: 'connecting', fineAt: performance.now() });

let state = stopped();

export function resetPlayer() {
  state = stopped();
  closeRecordings();
}

/** The recordings of a path that is not live, if it has any. */
export function recordedPlayer(/** @type {string} */ name) {
  const { bar, screen } = recordings(name, playLive);
  return bar && panel('Player', null, screen || h('div.screen', {}, 'Choose a time to play the recording.'), bar);
}

/**
 * Playback starts only on request, because a reader opens relays and starts on-demand sources, which alters the state being shown.
 * @type {(frame: Frame, path: Path) => HTMLElement}
 */
export function player({ players, status }, path) {
  const { bar, screen } = recordings(path.name, playLive);
  if (screen) return panel('Player', null, screen, bar);
  if (!players.length) return panel('Player', null, h('div.screen', {}, `WebRTC and HLS are off on node ${status.node}.`), bar);
  if (!players[state.index]) return panel('Player', null, h('div.screen', {}, h('button.play', { onclick: () => play(0, false) }, 'Play')), bar);
  if (FINE.includes(state.cause) || ['idle', 'waiting', 'failing'].includes(path.state)) state.fineAt = performance.now();
  const hasFailed = HOPELESS.includes(state.cause) || performance.now() - state.fineAt > FALL_BACK_AFTER;
  if (hasFailed && !state.isChosen && players[state.index + 1]) state = { ...stopped(), index: state.index + 1 };

  const { scheme, port } = players[state.index];
  const address = `${scheme}://${location.hostname}:${port}/${path.name.split('/').map(encodeURIComponent).join('/')}/`;
  const src = `${address}#console=${location.origin}`;
  const buttons = h('div.buttons', {},
    players.map(({ name }, index) => h('button', { 'aria-pressed': String(index === state.index), onclick: () => play(index, true) }, name)),
    h('button', { onclick: () => play(-1, false) }, 'Stop'));
  const sandbox = 'allow-scripts allow-same-origin allow-forms';
  return panel('Player', buttons,
    h('iframe.screen', { 'data-key': src, src, sandbox, allow: 'autoplay; fullscreen', title: `Player of ${path.name}` }),
    bar,
    h('small.caption', {}, state.index > 0 && !state.isChosen && `${players[0].name} did not play. `,
      h('a', { href: address, target: '_blank' }, address)));
}

const playLive = () => play(Math.max(state.index, 0), state.isChosen);

/** @type {(index: number, isChosen: boolean) => void} */
function play(index, isChosen) {
  state = { ...stopped(), index, isChosen };
  redraw();
}

window.addEventListener('message', ({ source, data }) => {
  if (source === document.querySelector('iframe')?.contentWindow && typeof data?.cause === 'string') state.cause = data.cause;
});
