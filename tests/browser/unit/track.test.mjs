import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Track } from '../../../node/web/src/assets/hls/track.js';

/** Plays two segments, of which the first is not found. Returns the first one appended, or the cause of the failure. */
async function playAfterMissingSegment(context, tagAfterwards) {
  let tag = '';
  context.mock.method(globalThis, 'fetch', async ({ pathname }) => {
    if (pathname === '/video.m3u8') return new Response(`${tag}\n#EXTINF:1,\n0.mp4\n#EXTINF:1,\n1.mp4`);
    tag = tagAfterwards;
    return new Response(pathname, { status: pathname === '/0.mp4' ? 404 : 200 });
  });
  const track = new Track(new AbortController(), new URL('http://localhost/video.m3u8'));
  await track.reload(false);
  return new Promise((resolve) => {
    track.feeder = { append: (bytes) => bytes.length && new Promise(() => resolve(new TextDecoder().decode(bytes))) };
    track.run().catch((error) => resolve(error.kind));
  });
}

test('a segment that has become a gap is skipped', async (context) => {
  assert.equal(await playAfterMissingSegment(context, '#EXT-X-GAP'), '/1.mp4');
});

test('a missing segment that is still listed is an error', async (context) => {
  assert.equal(await playAfterMissingSegment(context, ''), 'nobody');
});
