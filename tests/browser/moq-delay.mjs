// Measures how long frames take from the encoder to the screen, over each transport in turn.
//
//     node moq-delay.mjs HLS_PORT_URL RTMP_PORT_URL FFMPEG FOLDER
//
// ffmpeg sends a prepared clip, and reports each frame as it does. The Nth frame that is shown is compared with the Nth that was
// sent, so the time for reordering B-frames counts, and that for encoding does not.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { bars, defineShownNumber } from './bars.mjs';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, rtmp, ffmpeg, folder] = process.argv.slice(2);
const { page, until, run } = await openConsole(folder, 'moq-delay');
const open = await serveOwnSite(page);
await page.evaluateOnNewDocument(defineShownNumber);

const RATE = 30;

/** The numbers of the frames that count. The players have settled by then. */
const FIRST = 6 * RATE;
const LAST = 16 * RATE;

/** Starts an encoder with the settings of OBS, and returns the dates at which it sends its frames. */
function publish(path, bFrames) {
  const clip = `${folder}/${bFrames}.flv`;
  const source = `testsrc2=size=320x180:rate=${RATE}[picture];${bars(320, RATE)}[bars];[picture][bars]overlay`;
  const encoding = `-t 20 -c:v libx264 -preset veryfast -bf ${bFrames} -g 60 -b:v 1M -maxrate 1M -bufsize 1M -c:a aac -ac 2`;
  const words = `-v error -f lavfi -i ${source} -f lavfi -i sine=r=48000 ${encoding} ${clip}`;
  if (!existsSync(clip)) execFileSync(ffmpeg, words.split(' '));
  const outputs = `-c copy -tcp_nodelay 1 -f flv ${rtmp}/live/${path} -c copy -flush_packets 1 -f framecrc -`;
  const encoder = spawn(ffmpeg, `-v error -re -i ${clip} ${outputs}`.split(' '));
  process.on('exit', () => encoder.kill());
  const sent = [];
  createInterface(encoder.stdout).on('line', (line) => line.startsWith('0,') && sent.push(Date.now()));
  return { sent, encoder };
}

function noteFrames() {
  const { video } = document.querySelector('weft-player');
  video.muted = false;
  window.shown = [];
  video.requestVideoFrameCallback(function onFrame(_, { expectedDisplayTime }) {
    video.requestVideoFrameCallback(onFrame);
    window.shown.push({ number: window.shownNumber(video), at: performance.timeOrigin + expectedDisplayTime });
  });
}

async function measure(transport, bFrames) {
  const path = `${transport}-${bFrames}`;
  const { sent, encoder } = publish(path, bFrames);
  await open(`<script src="${hls}/weft-player.js"></script>
    <weft-player src="${hls}/live/${path}" transports="${transport}" style="width: 320px"></weft-player>`);
  await page.evaluate(noteFrames);
  await until((last) => window.shown.at(-1)?.number > last, LAST);
  encoder.kill();
  const shown = (await page.evaluate(() => window.shown)).filter(({ number }) => number >= FIRST && number < LAST);
  assert.ok(shown.length > (LAST - FIRST) / 4, `${transport} showed only ${shown.length} frames`);
  const delays = shown.map(({ number, at }) => Math.round(at - sent[number])).sort((a, b) => a - b);
  const [median, high] = [0.5, 0.95].map((share) => delays[Math.floor(delays.length * share)]);
  const gap = Math.round(Math.max(...shown.slice(1).map(({ at }, before) => at - shown[before].at)));
  const counts = `${shown.length} of ${LAST - FIRST} frames, longest gap ${gap} ms`;
  console.log(`${transport}, ${bFrames} B-frames: median ${median} ms, 95th percentile ${high} ms, ${counts}`);
}

await run({
  async 'with B-frames'() {
    for (const transport of ['moq', 'websocket']) await measure(transport, 2);
  },
  async 'without B-frames'() {
    for (const transport of ['moq', 'webrtc', 'websocket']) await measure(transport, 0);
  },
});
