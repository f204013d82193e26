import assert from 'node:assert/strict';
import { test } from 'node:test';
import { choose, keyframeBefore, parseMedia, parseMultivariant } from '../../../node/web/src/assets/hls/playlist.js';

const BASE = new URL('http://localhost/cam/');

test('only playable variants are chosen, best first', () => {
  const variants = [['hvc1', 9], ['avc1', 1], ['avc1', 5]].map(([codec, rate]) => `#EXT-X-STREAM-INF:BANDWIDTH=${rate},CODECS="${codec},opus"\n${rate}.m3u8`);
  const { qualities } = choose(parseMultivariant(variants.join('\n'), BASE), (codec) => codec !== 'hvc1');
  assert.deepEqual(qualities.map(({ average }) => average), [5, 1]);
});

test('a switch starts at the last keyframe', () => {
  const part = '#EXT-X-PART:DURATION=0.2,URI="p.mp4"';
  const head = ['#EXT-X-SERVER-CONTROL:CAN-BLOCK-RELOAD=YES', '#EXT-X-PART-INF:PART-TARGET=0.2', '#EXT-X-MEDIA-SEQUENCE:7'];
  const list = parseMedia([...head, part, `${part},INDEPENDENT=YES`, '#EXTINF:0.4,', 's.mp4', part].join('\n'), BASE);
  assert.deepEqual([keyframeBefore(list, 7, 0), keyframeBefore(list, 8, 0)], [null, { number: 7, part: 1, behind: 1 }]);
});

test('a repeated variant is offered once', () => {
  const text = ['high', 'low', 'low'].map((name) => `#EXT-X-STREAM-INF:BANDWIDTH=1\n${name}.m3u8\n`).join('');
  assert.equal(parseMultivariant(text, BASE).variants.length, 2);
});
