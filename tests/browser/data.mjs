// Checks that players pair timed data with its frames.
//
//     node data.mjs HLS_PORT_URL PLAYBACK_URL API_URL FOLDER_FOR_SCREENSHOTS
//
// Each frame of `cam` shows its number as eight bars, and the last byte of its KLV is that number.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { openConsole } from './steps.mjs';

const [hls, playback, api, folder] = process.argv.slice(2);
const { page, until, go, shot, run } = await openConsole(folder, 'data');
const HLS_JS = readFileSync(new URL('node_modules/hls.js/dist/hls.min.js', import.meta.url));

/** A busy browser drops a frame now and then, so only this many in a row must match. */
const RUN = 30;

let html = '';
const site = createServer((request, response) =>
  response.end(request.url === '/hls.js' ? HLS_JS : `<!doctype html>${html}`),
);
await new Promise((done) => {
  site.listen(0, '127.0.0.1', done);
});
function open(content) {
  html = content;
  return page.goto(`http://127.0.0.1:${site.address().port}/`);
}

await page.evaluateOnNewDocument(() => {
  window.pairs = [];
  window.shownNumber = (video) => {
    const context = new OffscreenCanvas(128, 1).getContext('2d');
    context.drawImage(video, 0, 0, 128, 1);
    const { data } = context.getImageData(0, 0, 128, 1);
    return [0, 1, 2, 3, 4, 5, 6, 7].reduce(
      (number, bit) => number + (data[(bit * 16 + 8) * 4] > 128 ? 2 ** bit : 0),
      0,
    );
  };
  window.notePairs = (player) =>
    player.addEventListener('data', ({ detail: { name, date, data, base64 } }) => {
      const number = name === 'klv' ? atob(base64).charCodeAt(19) : Number(data[0]?.label);
      window.pairs.push({
        name,
        number,
        shown: window.shownNumber(player.video),
        error: player.frameDate - Date.parse(date),
      });
    });
});

const post = (message) =>
  fetch(`${hls}/cam/data.json`, {
    method: 'POST',
    body: JSON.stringify(message),
    headers: { Authorization: 'Bearer detector:secret' },
  });

/** Answers each frame's KLV with boxes, a moment later. */
async function detect() {
  const { body } = await fetch(`${hls}/cam/data.sse?name=klv`);
  let rest = '';
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop();
    for (const { date, base64 } of lines
      .filter((line) => line.startsWith('data: '))
      .map((line) => JSON.parse(line.slice(6)))) {
      const label = String(atob(base64).charCodeAt(19));
      await post({ name: 'boxes', date, data: [{ x: 0.25, y: 0.25, width: 0.5, height: 0.5, label }] });
    }
  }
}
detect().catch(console.error);

/** Waits until the last messages of a name have all come with their frames, and checks that none came twice or not at all. */
async function expectPairs(name) {
  await until(
    (name, length) => {
      const last = window.pairs.filter((pair) => pair.name === name).slice(-length);
      return (
        last.length === length && last.every(({ number, shown, error = 0 }) => number === shown && Math.abs(error) < 2)
      );
    },
    name,
    RUN,
  ).catch(async (error) => {
    console.error(JSON.stringify(await page.evaluate(() => window.pairs.slice(-40))));
    throw error;
  });
  const numbers = await page.evaluate(
    (name) => window.pairs.filter((pair) => pair.name === name).map(({ number }) => number),
    name,
  );
  assert.deepEqual(
    numbers,
    numbers.map((_, at) => (numbers[0] + at) % 256),
    name,
  );
}

async function playWithElement(transport) {
  await open(`<script src="${hls}/weft-player.js"></script>
    <weft-player src="${hls}/cam" transports="${transport}" timed-data delay="1"></weft-player>
    <script>notePairs(document.querySelector('weft-player'))</script>`);
  await expectPairs('klv');
  await expectPairs('boxes');
  assert.equal((await post({ name: 'captions', language: 'en', duration: 30, data: '<b>1 & 2' })).status, 204);
  await until(
    () =>
      document.querySelector('weft-player').video.textTracks[0]?.activeCues[0]?.getCueAsHTML().textContent ===
      '<b>1 & 2',
  );
}

async function playWithHlsJs(url) {
  await open('<script src="/hls.js"></script><video muted autoplay></video>');
  await page.evaluate((url) => {
    const video = document.querySelector('video');
    const player = new window.Hls({ enableEmsgKLVMetadata: true });
    const waiting = [];
    player.on(window.Hls.Events.FRAG_PARSING_METADATA, (_, { samples }) => waiting.push(...samples));
    video.requestVideoFrameCallback(function onFrame(_, { mediaTime }) {
      video.requestVideoFrameCallback(onFrame);
      while (waiting[0]?.pts < mediaTime + 0.002)
        window.pairs.push({ name: 'klv', number: waiting.shift().data[19], shown: window.shownNumber(video) });
    });
    player.loadSource(url);
    player.attachMedia(video);
  }, url);
  await expectPairs('klv');
}

const recordingStart = async () => (await (await fetch(`${playback}/list?path=cam`)).json())[0].start;

/** Waits until the console's player pairs boxes with frames, and the left edge of one is drawn. */
async function expectDrawnBoxes(hash) {
  await page.goto('about:blank');
  await page.goto(`${api}/console/`);
  await go(hash);
  await page.waitForSelector('canvas.boxes');
  await page.evaluate(() => window.notePairs(document.querySelector('.camera weft-player')));
  await expectPairs('boxes');
  await until(() => {
    const canvas = document.querySelector('canvas.boxes');
    const alpha = (x) => canvas.getContext('2d').getImageData(x * canvas.width, canvas.height / 2, 1, 1).data[3];
    return alpha(0.25) > 0 && alpha(0.5) === 0;
  });
  await shot('console');
}

await run({
  WebRTC: () => playWithElement('webrtc'),
  WebSocket: () => playWithElement('websocket'),
  HLS: () => playWithElement('hls'),
  'hls.js': () => playWithHlsJs(`${hls}/cam/index.m3u8`),
  'hls.js in a replay': async () =>
    playWithHlsJs(`${playback}/get?path=cam&start=${await recordingStart()}&duration=20&format=hls`),
  'the console': () => expectDrawnBoxes('path?path=cam'),
  "the console's timeline": async () => {
    const at = new Date(Date.parse(await recordingStart()) + 10000).toISOString();
    await expectDrawnBoxes(`path?path=cam&at=${at}`);
  },
});
