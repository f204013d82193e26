// Checks that the player shows the start of a show that WebRTC cannot play, after a filler that it can.
//
//     node filler.mjs HLS_PORT_URL FOLDER_FOR_SCREENSHOTS COMMAND…
//
// The command publishes the show to `stage`. It is 320 pixels wide, and the luma of frame N is 16 + 4 N, at 10 frames a second.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, folder, program, ...words] = process.argv.slice(2);
const { page, until, plays, run } = await openConsole(folder, 'filler');
const open = await serveOwnSite(page);

/** A busy browser drops some frames by itself. */
const STEP_MAX = 4;

/** Lists the numbers of the show's frames in `window.shown`. */
function watchFrames() {
  const { video } = document.querySelector('weft-player');
  const context = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
  window.shown = [];
  setInterval(() => {
    if (video.videoWidth !== 320 || video.readyState < 2) return;
    context.drawImage(video, 0, 0, 1, 1);
    const number = Math.round((context.getImageData(0, 0, 1, 1).data[1] * 219) / 255 / 4);
    if (number !== window.shown.at(-1)) window.shown.push(number);
  }, 20);
}

/** Makes the change of transport take as long as on a distant server. */
function delayOffers() {
  const { fetch } = window;
  window.fetch = async (url, request) => {
    if (request?.method === 'POST') {
      await new Promise((done) => {
        setTimeout(done, 700);
      });
    }
    return fetch(url, request);
  };
}

await run({
  async 'the filler over WebRTC'() {
    await open(`<script src="${hls}/weft-player.js"></script><weft-player src="${hls}/stage"></weft-player>`);
    await plays(1, 'webrtc');
    await page.evaluate(watchFrames);
    await page.evaluate(delayOffers);
  },
  async 'the show'() {
    spawn(program, words, { stdio: 'inherit' });
    await until(() => window.shown.at(-1) >= 35);
    const shown = await page.evaluate(() => window.shown);
    console.log(`frames: ${shown}`);
    // WebRTC may have shown a frame or two before its end. They must not hide a gap after the change.
    const restart = Math.max(
      shown.findLastIndex((number, at) => number < shown[at - 1]),
      0,
    );
    const steps = shown.slice(restart).map((number, at, all) => number - (all[at - 1] ?? 0));
    assert.ok(Math.max(...steps) <= STEP_MAX, `frames are missing: ${shown}`);
    await plays(1, 'websocket');
  },
});
