import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SocketFlow } from '../../../node/web/src/assets/player/socket.js';
import { BurstMeter, afterHole, steerLive } from '../../../node/web/src/assets/player/steering.js';

/** Returns the position and the rate after one step. */
function steer(state, keepsRate = false) {
  const video = { playbackRate: 1, readyState: 4, ...state };
  steerLive(video, [{ start: 5, end: 10 }], { reserve: 0.25, skipFrom: 1 }, keepsRate);
  return [video.currentTime, video.playbackRate];
}

test('a small lag is caught up, and a large one skipped', () => {
  assert.deepEqual([9.7, 9, 6, 0].map((currentTime) => steer({ currentTime })), [[9.7, 1], [9, 1.08], [9.75, 1], [9.75, 1]]);
  assert.deepEqual([9.7, 9.9].map((currentTime) => steer({ currentTime, playbackRate: 1.08 })[1]), [1.08, 1]);
});

test('WebKit keeps its rate, and a larger reserve', () => {
  assert.deepEqual([9.9, 8.5, 6].map((currentTime) => steer({ currentTime }, true)), [[9.9, 1], [8.5, 1], [9, 1]]);
});

test('a paused video stays', () => assert.deepEqual(steer({ currentTime: 6, paused: true }), [6, 1]));

test('only a seek that hangs is replaced', () => {
  assert.deepEqual([8, 6].map((currentTime) => steer({ currentTime, seeking: true })[0]), [8, 9.75]);
});

test('holes are skipped', () => {
  const ranges = [{ start: 0, end: 2 }, { start: 4, end: 6 }];
  assert.deepEqual([1, 1.9, 3, 7].map((time) => afterHole(ranges, time, 0.2)), [null, 4.001, 4.001, null]);
});

test('a stall raises the reserve for a while', () => {
  const flow = new SocketFlow();
  flow.stalled(1, 10);
  flow.stalled(1, 10);
  assert.deepEqual([flow.reserve(10), flow.reserve(100)], [0.3, 0.15]);
});

test('a socket that starves or lags is noticed', () => {
  const flow = new SocketFlow();
  assert.deepEqual([[1, 1], [1, 2], [1, 5], [2, 8]].map(([end, now]) => flow.appended(end, now)), [null, null, 'starved', 'lagging']);
});

test('only repeated pauses are bursts', () => {
  const meter = new BurstMeter();
  assert.deepEqual([0, 1, 7, 13, 50].map((now) => meter.observe(now, now)), [0, 0, 1, 6, 0]);
});
