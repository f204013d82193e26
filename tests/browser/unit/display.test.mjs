import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Display } from '../../../node/web/src/assets/player/display.js';

class FakeVideo extends EventTarget {
  paused = true;
  readyState = 4;
  setAttribute() {}
  append() {}
  async play() {
    this.paused = false;
    this.dispatchEvent(new Event('play'));
  }
}
globalThis.document = { createElement: () => new FakeVideo() };

/** The player looks at the video both before and after the event of its pause. */
function staysPaused(inputAt) {
  const display = Object.assign(new Display(() => {}), { inputAt });
  display.resume();
  display.video.paused = true;
  display.resume();
  display.video.dispatchEvent(new Event('pause'));
  display.resume();
  return display.video.paused;
}

test('only a pause after an input stays', () => assert.deepEqual([Infinity, -Infinity].map(staysPaused), [true, false]));
