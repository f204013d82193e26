import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FrameProgress } from '../../../node/web/src/assets/player/progress.js';

function verdicts(followsStall, ...readings) {
  const progress = new FrameProgress(0, followsStall);
  return readings.map(([count, now]) => progress.observe(count, now)).join(' ');
}

test('a stopped picture is stale, and then dead', () => {
  assert.equal(verdicts(false, [1, 100], [1, 2000], [1, 2200], [null, 15200]), 'moved unchanged stale dead');
});

test('a slow camera is not stale', () => assert.equal(verdicts(false, [1, 3000], [1, 5900], [2, 6000]), 'moved unchanged moved'));

test('old frames do not end a stall', () => {
  assert.equal(verdicts(true, [20, 100], [25, 200], [25, 3000], [26, 9000]), 'unchanged unchanged stale moved');
});
