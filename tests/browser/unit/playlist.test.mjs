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

const sound = (group, name, more) => `#EXT-X-MEDIA:TYPE=AUDIO,GROUP-ID="${group}",${more},URI="${name}"`;
const file = (url) => url.pathname.split('/').pop();

test('a language picks its rendition and its variant', () => {
  const list = parseMultivariant([
    sound('mp4a', 'english', 'LANGUAGE="en",DEFAULT=YES'),
    sound('mp4a', 'described', 'LANGUAGE="de",CHARACTERISTICS="public.accessibility.describes-video"'),
    sound('mp4a', 'german', 'LANGUAGE="de"'),
    sound('opus', 'spanish', 'LANGUAGE="es",DEFAULT=YES'),
    sound('ac-3', 'french', 'LANGUAGE="fr",DEFAULT=YES'),
    '#EXT-X-MEDIA:TYPE=SUBTITLES,GROUP-ID="text",LANGUAGE="it",URI="italian"',
    ...['mp4a', 'opus', 'ac-3'].map((codec) => `#EXT-X-STREAM-INF:BANDWIDTH=1,CODECS="avc1,${codec}",AUDIO="${codec}"\nvideo`),
  ].join('\n'), BASE);
  const chosen = (language) => choose(list, (codec) => codec !== 'ac-3', language);
  assert.deepEqual(chosen('').languages, ['en', 'de', 'es']);
  const files = ['', 'ger', 'es-MX', 'fr', '<'].map((language) => file(chosen(language).sounds[0]));
  assert.deepEqual(files, ['english', 'german', 'spanish', 'english', 'english']);
});

test('radio plays one language at a time', () => {
  const sounds = [sound('a', 'english', 'LANGUAGE="en",DEFAULT=YES'), sound('a', 'german', 'LANGUAGE="de"')];
  const list = parseMultivariant([...sounds, '#EXT-X-STREAM-INF:BANDWIDTH=1,CODECS="mp4a",AUDIO="a"', 'english'].join('\n'), BASE);
  for (const [language, name] of [['', 'english'], ['de', 'german']]) {
    const { qualities, sounds } = choose(list, () => true, language);
    assert.deepEqual([file(qualities[0].url), sounds], [name, []]);
  }
});

test('the date after a pause comes as a comment', () => {
  const { segments } = parseMedia(['#WEFT-DATE:1970-01-01T00:00:05.000Z', '#EXTINF:2,', 's.mp4'].join('\n'), BASE);
  assert.equal(segments[0].date, 5000);
});

test('a date range is not a segment or its date', () => {
  const range = '#EXT-X-DATERANGE:ID="1",START-DATE="2027-01-01T00:00:00Z",DURATION=30,SCTE35-OUT=0xFC';
  const { segments } = parseMedia(['#EXT-X-PROGRAM-DATE-TIME:1970-01-01T00:00:01Z', '#EXTINF:2,', range, 's.mp4'].join('\n'), BASE);
  assert.deepEqual(segments.map(({ date, duration }) => [date, duration]), [[1000, 2]]);
});
