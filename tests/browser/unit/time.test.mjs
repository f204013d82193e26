import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseLocalDate } from '../../../node/web/src/assets/common/time.js';

process.env.TZ = 'Europe/Berlin';
const utc = (time) => Date.parse(`2026-10-25T${time}Z`);

test('a repeated hour means the one that is watched', () => {
  for (const watched of ['00:31', '01:31']) assert.equal(parseLocalDate('2026-10-25T02:31', utc(watched)), utc(watched));
  assert.equal(parseLocalDate('2026-10-25T01:31', utc('01:31')), utc('00:31') - 3600000);
});

test('a clip may span the change', () => assert.equal(parseLocalDate('2026-10-25T02:05', utc('00:55'), utc('00:50')), utc('01:05')));
