import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PlayoutClock } from '../../../node/web/src/assets/moq/clock.js';
import { closeTrouble, loginParameters } from '../../../node/web/src/assets/moq/connection.js';
import { Subscriber } from '../../../node/web/src/assets/moq/subscriber.js';
import { encode, FieldReader, GROUP, message } from '../../../node/web/src/assets/moq/wire.js';

const readerOf = (bytes) => new FieldReader(ReadableStream.from([...bytes].map((byte) => Uint8Array.of(byte))));

test('integers are those of RFC 9000', () => {
  assert.equal(Buffer.from(encode(37, 15293, 494878333)).toString('hex'), '257bbd9d7f3e7d');
});

test('fields survive any split of the stream', async () => {
  const numbers = [0, 63, 64, 16383, 16384, 2 ** 30, 2 ** 53 - 1];
  const reader = readerOf(encode(...numbers, 'größe'));
  for (const number of numbers) assert.equal(await reader.number(), number);
  assert.equal(await reader.text(), 'größe');
  await assert.rejects(reader.number(), /ended/);
});

test('an oversized frame is refused', () => assert.rejects(readerOf(encode(2 ** 40)).message(), /too large/));

test('close reasons become troubles', () => {
  for (const [reason, hasCredentials, code] of [
    ['noStream: nobody publishes', false, 'notLive'],
    ['unauthorized: no', false, 'loginNeeded'],
    ['unauthorized: no', true, 'loginRefused'],
    ['invalidToken: expired', true, 'tokenInvalid'],
    ['tooManyReaders: full', false, 'tooManyViewers'],
    ['draining: bye', false, 'shuttingDown'],
    ['invalidPath: bad', false, 'notFound'],
    ['noCodec: none', false, 'unplayable'],
    ['unavailable: kicked', false, 'disconnected'],
    ['', false, 'disconnected'],
    ['laterCode: news', false, 'error'],
  ]) {
    assert.equal(closeTrouble(reason, hasCredentials).code, code, reason);
  }
});

test('credentials become parameters', () => {
  const basic = `Basic ${Buffer.from('jö:pa:ss').toString('base64')}`;
  assert.deepEqual(loginParameters(basic), { user: 'jö', pass: 'pa:ss' });
  assert.deepEqual(loginParameters('Bearer joe:secret'), { user: 'joe', pass: 'secret' });
  assert.deepEqual(loginParameters('Bearer a.b.c'), { token: 'a.b.c' });
  assert.deepEqual(loginParameters(undefined), {});
});

/** Subscribes to a track of a simulated connection. `openGroup` returns the controller of a group's stream. */
function subscribed(isOrdered) {
  let streams;
  const transport = {
    incomingUnidirectionalStreams: new ReadableStream({ start: (controller) => (streams = controller) }),
    createBidirectionalStream: async () => ({ writable: new WritableStream() }),
  };
  const received = [];
  const receive = ([number]) => received.push(number);
  new Subscriber(transport, assert.fail).subscribe('a', new AbortController().signal, {
    priority: 1,
    isOrdered,
    receive,
  });
  const openGroup = (sequence, frame) => {
    let group;
    streams.enqueue(new ReadableStream({ start: (controller) => (group = controller) }));
    group.enqueue(encode(GROUP, message(0, sequence), message(frame)));
    return group;
  };
  return { received, openGroup };
}

const settle = () => new Promise((done) => setImmediate(done));

test('a group waits for the one before, but not for long', async ({ mock }) => {
  mock.timers.enable({ apis: ['setTimeout'] });
  const { received, openGroup } = subscribed(true);
  const first = openGroup(5, 1);
  openGroup(6, 3);
  await settle();
  first.enqueue(message(2));
  first.close();
  openGroup(7, 4);
  openGroup(4, 9);
  await settle();
  assert.deepEqual(received, [1, 2, 3]);
  mock.timers.tick(300);
  await settle();
  assert.deepEqual(received, [1, 2, 3, 4]);
});

test('messages that overtake each other all arrive', async () => {
  const { received, openGroup } = subscribed(false);
  openGroup(6, 2).close();
  openGroup(5, 1).close();
  await settle();
  assert.deepEqual(received.sort(), [1, 2]);
});

/** Gives the clock the frames between two times, 40 ms apart. Returns the times of those that may be shown. */
function feed(clock, from, to, arrival, kind = 'video') {
  const times = Array.from({ length: (to - from) / 40 }, (_, at) => from + at * 40);
  return times.filter((time) => clock.observe(kind, time, arrival(time)));
}

test('a new reader shows only the live edge', () => {
  const clock = new PlayoutClock();
  // Four seconds are cached, and are decoded at ten times their speed.
  const shown = feed(clock, 0, 6000, (time) => Math.max(4000 + time / 10, time));
  assert.ok(shown[0] >= 4440 && shown[0] <= 4600, `${shown[0]}`);
  assert.equal(clock.offset, 10);
});

test('the reserve follows the jitter', () => {
  const clock = new PlayoutClock();
  feed(clock, 0, 4000, (time) => (time % 400 === 200 ? time + 30 : time));
  assert.equal(clock.offset, 40);
  feed(clock, 4000, 13000, (time) => time);
  assert.equal(clock.offset, 10);
});

test('an outage leaves no long delay', () => {
  const clock = new PlayoutClock();
  feed(clock, 0, 5000, (time) => (time >= 2000 ? Math.max(time, 4000) : time));
  assert.ok(clock.offset <= 110, `${clock.offset}`);
});

test('video waits for audio while there is any', () => {
  const clock = new PlayoutClock();
  feed(clock, 0, 1000, (time) => time + 200, 'audio');
  feed(clock, 1200, 2000, (time) => time);
  assert.equal(clock.offset, 210);
  feed(clock, 2000, 10000, (time) => time);
  assert.equal(clock.offset, 10);
});
