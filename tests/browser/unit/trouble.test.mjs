import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Trouble, readError } from '../../../node/web/src/assets/common/trouble.js';

const troubleOf = async (status, body, headers = {}) => Trouble.answered(await readError(new Response(body, { status, headers })), true);

/** The status, the code, and the cause to show. */
const ERRORS = [
  [400, 'invalidPath', 'unknown'],
  [404, 'protocolOff', 'off'],
  [404, 'pathNotConfigured', 'unknown'],
  [404, 'noStream', 'nobody'],
  [503, 'tooManyReaders', 'full'],
  [503, 'draining', 'stopping'],
  [503, 'starting', 'beginning'],
  [503, 'unavailable', 'busy'],
];

test('the code decides, whatever the message', async () => {
  const misleading = 'the node is being drained';
  for (const [status, code, cause] of ERRORS) {
    assert.equal((await troubleOf(status, misleading, { 'Weft-Error': code })).kind, cause);
    assert.equal((await troubleOf(status, JSON.stringify({ error: misleading, code }))).kind, cause);
  }
  assert.equal((await troubleOf(503, misleading, { 'Weft-Error': 'fromLaterRelease' })).kind, 'busy');
});

test('without a code, the status decides', async () => {
  assert.equal((await troubleOf(503, 'the node is being drained')).kind, 'busy');
});

test('codecs come from the header', async () => {
  const { kind, codecs } = await troubleOf(400, 'reworded', { 'Weft-Error': 'noCodec', 'Weft-Left-Out': 'VP8, G711' });
  assert.deepEqual([kind, codecs], ['unplayable', ['VP8', 'G711']]);
});

test('only informative refusals are quoted', async () => {
  assert.equal((await troubleOf(401, 'it has expired', { 'Weft-Error': 'invalidToken' })).more, 'Server message: it has expired.');
  assert.equal((await troubleOf(401, 'send a token', { 'Weft-Error': 'unauthorized' })).more, '');
});
