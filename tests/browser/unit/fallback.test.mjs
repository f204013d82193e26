import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Trouble } from '../../../node/web/src/assets/common/trouble.js';
import { TransportFallback } from '../../../node/web/src/assets/player/fallback.js';

const SILENT = Trouble.of('silent', { elsewhere: true });

/** Each choice fails with its listed troubles in turn, and then works. Returns the attempts, once nothing more happens. */
async function simulate(troubles, request = {}, blocked = { a: { text: '' }, b: { text: '' } }) {
  const log = [];
  const fallback = new TransportFallback({ transports: ['a', 'b'], rendition: '', wantsAudio: true, ...request }, {
    blockedAt: (name) => blocked[name],
    wait: async (milliseconds) => milliseconds > 5000 && new Promise(() => {}),
    attempt: (choice, signal, { isProbe, started }) => new Promise((done) => {
      const name = choice.name + choice.rendition;
      const trouble = troubles[name]?.shift();
      log.push(`${isProbe ? 'probe' : trouble ? 'fail' : 'play'} ${name}`);
      if (trouble) return done({ trouble, hasWorked: false });
      signal.addEventListener('abort', () => done({ trouble: new Trouble(''), hasWorked: true }));
      return started();
    }),
  });
  const rounds = () => fallback.round(new AbortController().signal).then(({ hasWorked, trouble }) => (hasWorked ? rounds() : log.push(trouble.kind)));
  rounds();
  await new Promise((done) => { setImmediate(done); });
  return log.join(', ');
}

test('the best transport returns after an outage', async () => {
  assert.equal(await simulate({ a: [SILENT, SILENT] }), 'fail a, play b, probe a, probe a, play a');
});

test('the small rendition returns too', async () => {
  assert.equal(await simulate({ aSmall: [Trouble.of('nobody')] }, { rendition: 'Small' }), 'fail aSmall, play a, probe aSmall, play aSmall');
});

test('a transport without the codec is not probed', async () => {
  assert.equal(await simulate({ a: [Trouble.of('unplayable')] }), 'fail a, play b');
});

test('only a failure beside a working transport counts as blocked', async () => {
  const blocked = { a: { text: '' }, b: { text: '' } };
  assert.equal(await simulate({ a: [SILENT], b: [SILENT] }, {}, blocked), 'fail a, fail b, silent');
  assert.equal(await simulate({ a: [SILENT, SILENT, SILENT] }, {}, blocked), 'fail a, play b, probe a, probe a');
  assert.equal(await simulate({}, {}, blocked), 'play b, probe a, play a');
});

test('the most telling failure is reported', async () => {
  assert.equal(await simulate({ a: [Trouble.of('nobody')] }), 'fail a, nobody');
  assert.equal(await simulate({ a: [SILENT], b: [Trouble.of('refused')] }), 'fail a, fail b, refused');
});

test('a page asks for a login at once', async () => {
  assert.equal(await simulate({ a: [Trouble.of('refused')] }, { hasLoginForm: true }), 'fail a, refused');
});
