import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Trouble, readError } from '../../../node/web/src/assets/common/trouble.js';

const troubleOf = async (status, body, headers = {}) => Trouble.answered(await readError(new Response(body, { status, headers })), true);

/** The status, the code, the message of release 0.4.0, and the cause to show. */
const ERRORS = [
  [400, 'invalidPath', 'path name is empty', 'unknown'],
  [404, 'protocolOff', 'this protocol is off', 'off'],
  [404, 'pathNotConfigured', 'the path is not configured, or is disabled', 'unknown'],
  [404, 'noStream', 'no one is publishing to this path', 'nobody'],
  [503, 'tooManyReaders', 'the path has reached its maximum number of readers', 'full'],
  [503, 'draining', 'the node is being drained', 'stopping'],
  [503, 'starting', 'not there yet', 'beginning'],
  [503, 'unavailable', 'the node is full: try again later', 'busy'],
];

test('the code decides, whatever the message', async () => {
  const misleading = 'the node is being drained';
  for (const [status, code, , cause] of ERRORS) {
    assert.equal((await troubleOf(status, misleading, { 'Weft-Error': code })).kind, cause);
    assert.equal((await troubleOf(status, JSON.stringify({ error: misleading, code }))).kind, cause);
  }
  assert.equal((await troubleOf(503, misleading, { 'Weft-Error': 'fromLaterRelease' })).kind, 'busy');
});

test('messages of older releases are recognized', async () => {
  for (const [status, , error, cause] of ERRORS) {
    assert.equal((await troubleOf(status, `${error}\n`)).kind, cause);
    assert.equal((await troubleOf(status, JSON.stringify({ error }))).kind, cause);
  }
});

test('codecs come from the header or an older message', async () => {
  const troubles = await Promise.all([
    troubleOf(400, 'reworded', { 'Weft-Error': 'noCodec', 'Weft-Left-Out': 'VP8, G711' }),
    troubleOf(400, 'the stream has no track that HLS can carry, only VP8, G711; set `transcode`'),
    troubleOf(400, 'stream.mp4 carries none of the codecs (VP8, G711); set `transcode`'),
    troubleOf(406, '{"error": "the client offers no codec that the stream has: VP8, G711"}'),
  ]);
  for (const { kind, codecs } of troubles) assert.deepEqual([kind, codecs], ['unplayable', ['VP8', 'G711']]);
});

test('only informative refusals are quoted', async () => {
  assert.equal((await troubleOf(401, 'it has expired', { 'Weft-Error': 'invalidToken' })).more, 'Server message: it has expired.');
  assert.equal((await troubleOf(401, 'the link has expired')).serverMessage, 'the link has expired');
  assert.equal((await troubleOf(401, 'send a token', { 'Weft-Error': 'unauthorized' })).more, '');
});
