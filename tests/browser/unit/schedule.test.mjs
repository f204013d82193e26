import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FrameDates, MessageSchedule, parseDate } from '../../../node/web/src/assets/player/schedule.js';

test('each message is due once, in order of time', () => {
  const schedule = new MessageSchedule();
  for (const time of [2, 1, 3]) schedule.add(time, time);
  assert.deepEqual([schedule.take(0.99), schedule.take(1.999)], [[], [1, 2]]);
  schedule.add(0.5, 'late');
  assert.deepEqual([schedule.take(2.04), schedule.take(2.08)], [['late'], []]);
});

test('a seek repeats later messages and skips earlier ones', () => {
  const schedule = new MessageSchedule();
  for (const time of [1, 2, 3, 4]) schedule.add(time, time);
  schedule.take(2);
  schedule.seek(2);
  assert.deepEqual(schedule.take(2), [2]);
  schedule.seek(4);
  assert.deepEqual(schedule.take(4), [4]);
});

test('dates count on from the last known one', () => {
  const dates = new FrameDates();
  assert.equal(dates.at(1), null);
  dates.add(1, 5000);
  dates.add(2, 9000);
  assert.deepEqual([dates.at(11, 10), dates.at(13, 10)], [18000, null]);
  assert.deepEqual(
    [0.5, 1.5, 2.5].map((time) => dates.at(time)),
    [4500, 5500, 9500],
  );
  assert.deepEqual(['1970-01-01T00:00:01.00025Z', '1970-01-01T00:00:02Z'].map(parseDate), [1000.25, 2000]);
});
