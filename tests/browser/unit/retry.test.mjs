import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { keepTrying, retryDelay } from '../../../node/web/src/assets/common/retry.js';
import { Trouble, serverError } from '../../../node/web/src/assets/common/trouble.js';
import { childOf, delay } from '../../../node/web/src/assets/common/waiting.js';

test('delays grow to a bound', () => {
  const waits = [[0, 0], [9, 5000], [20, 60000], [5000, 1e9]];
  assert.deepEqual(waits.map((wait) => retryDelay(Trouble.of('silent'), ...wait)), [200, 2000, 6000, 15000]);
  assert.equal(retryDelay(Trouble.of('unknown'), 9, 5000), 15000);
});

test('only a final failure ends the loop', async () => {
  Object.assign(globalThis, { window: new EventTarget(), document: new EventTarget() });
  const troubles = [503, 401].map((status) => Trouble.answered(serverError({ status, message: '' })));
  const reported = [];
  await keepTrying(new AbortController().signal, async () => ({ trouble: troubles.shift() }), ({ kind }) => reported.push(kind));
  assert.deepEqual(reported, ['busy', 'refused']);
});

test('waiting leaves no listener behind', async () => {
  const { signal } = new AbortController();
  await delay(1, signal);
  childOf(signal).abort();
  await new Promise((done) => { setImmediate(done); });
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});
