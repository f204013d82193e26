// @ts-check
// Holds the timeline of the open path. `Timeline` comes from timeline.js, which the HLS page has too.

import { credentials, nodeUrl } from './api.js';
import { h, redraw } from './dom.js';

/** @type {Timeline | null} */
let timeline = null;

/**
 * Returns the places of a path's timeline, and of its screen while a recording plays. Both are null without recordings.
 * @param {string} path
 * @param {() => void} live starts the live player
 */
export function recordings(path, live) {
  const url = (/** @type {string} */ route) => nodeUrl(`console/playback/${route}?${new URLSearchParams({ path })}`);
  timeline ??= new Timeline({ name: path, url, headers: credentials, changed: redraw, live });
  const slot = (/** @type {string} */ name) => h('div', { 'data-key': name, 'data-slot': name });
  return { bar: timeline.root.hidden ? null : slot('timeline'), screen: timeline.replay.isActive ? slot('replay') : null };
}

/** Fills the places after a draw. */
export function mountRecordings() {
  if (!timeline) return;
  for (const [name, content] of Object.entries({ timeline: timeline.root, replay: timeline.replay.screen })) {
    const slot = document.querySelector(`[data-slot=${name}]`);
    if (slot && content.parentNode !== slot) slot.replaceChildren(content);
  }
}

export function closeRecordings() {
  timeline?.close();
  timeline = null;
}
