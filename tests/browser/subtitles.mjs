// @ts-check
// Stock Shaka Player and hls.js show posted captions, each from the frame whose date it has, live and in a replay.
//
//     node subtitles.mjs HLS_URL PLAYBACK_URL SCREENSHOT
//
// The path `cam` must be recorded, show each frame's number as bars, and have KLV with that number.

import assert from 'node:assert/strict';
import { openPage } from './chromium.mjs';
import { serveOwnSite } from './own-site.mjs';

const [base, playback, screenshot] = process.argv.slice(2);

/** Every tenth frame gets a caption, which lasts for eight frames. */
const INTERVAL = 10;
const SECONDS = 0.8;

/** A caption is posted this many frames ahead, as a script's would be, so that it is listed before it is due. */
const LEAD = 30;

/** Posts a caption for each tenth frame, dated by the KLV of an earlier one. */
async function postCaptions() {
  const events = await fetch(`${base}/cam/data.sse?name=klv`);
  for await (const text of /** @type {any} */ (events.body).pipeThrough(new TextDecoderStream())) {
    for (const [, json] of text.matchAll(/^data: (.*)$/gm)) {
      const klv = JSON.parse(json);
      const number = Buffer.from(klv.base64, 'base64')[19] + LEAD;
      if (number % INTERVAL !== 0 || number > 255) continue;
      const date = new Date(Date.parse(klv.date) + LEAD * 100).toISOString();
      const body = JSON.stringify({ name: 'captions', date, duration: SECONDS, data: `${number} & >` });
      const headers = { Authorization: 'Bearer detector:secret' };
      assert.equal((await fetch(`${base}/cam/data.json`, { method: 'POST', headers, body })).status, 204);
    }
  }
}
postCaptions();

/** Runs in the page. Returns each caption that was shown, with the number of the frame at its start. */
async function watch(/** @type {string} */ player, /** @type {string} */ url) {
  const { shaka, Hls } = /** @type {any} */ (window);
  const video = Object.assign(document.createElement('video'), { muted: true, autoplay: true, width: 384 });
  document.body.append(video);
  if (player === 'shaka') {
    const shakaPlayer = new shaka.Player();
    await shakaPlayer.attach(video);
    await shakaPlayer.load(url);
    shakaPlayer.selectTextTrack(shakaPlayer.getTextTracks().find((/** @type {any} */ it) => it.label === 'Subtitles'));
  } else {
    const hls = new Hls();
    hls.on(Hls.Events.SUBTITLE_TRACKS_UPDATED, () => setTimeout(() => Object.assign(hls, { subtitleTrack: 0 })));
    hls.loadSource(url);
    hls.attachMedia(video);
  }
  const canvas = Object.assign(document.createElement('canvas'), { width: 128, height: 64 });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d', { willReadFrequently: true }));
  /** @type {Map<string, number>} */
  const shown = new Map();
  while (shown.size < 4) {
    const { mediaTime } = await new Promise((done) => video.requestVideoFrameCallback((_, frame) => done(frame)));
    context.drawImage(video, 0, 0, 128, 64);
    const { data } = context.getImageData(0, 8, 128, 1);
    const bits = Array.from({ length: 8 }, (_, bit) => Number(data[(bit * 16 + 8) * 4] > 127) << bit);
    const number = bits.reduce((sum, bit) => sum + bit);
    const tracks = [...video.textTracks].filter((track) => track.mode === 'showing');
    for (const cue of tracks.flatMap((track) => [...(track.activeCues ?? [])])) {
      const text = /** @type {VTTCue} */ (cue).getCueAsHTML().textContent ?? '';
      shown.set(text, (number - Math.round((mediaTime - cue.startTime) * 10)) & 255);
    }
  }
  video.pause();
  return [...shown];
}

const page = await openPage({ width: 800, height: 220 }, screenshot);
const open = await serveOwnSite(page);
await open('<script src="/shaka.js"></script><script src="/hls.js"></script><body>');
const replay = `${playback}/get?path=cam&format=hls&duration=600&start=${new Date().toISOString()}`;
for (const url of [`${base}/cam/index.m3u8`, replay]) {
  const watched = ['shaka', 'hls.js'].map(async (player) => {
    const shown = await page.evaluate(watch, player, url);
    console.log(player, url, JSON.stringify(shown));
    for (const [text, number] of shown) assert.equal(text, `${number} & >`, player);
  });
  await Promise.all(watched);
}
await page.screenshot({ path: screenshot });
console.log('done: all');
process.kill(process.pid, 'SIGTERM');
