// Checks the player's transport `moq`, and the pages of the MoQ port.
//
//     node moq.mjs HLS_PORT_URL MOQ_PORT_URL RTMP_PORT_URL FFMPEG FOLDER_FOR_SCREENSHOTS STEP…
//
// The script publishes by itself. Only `viewer` may read `private/cam`, and only `author` may publish `studio`.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { bars, defineShownNumber } from './bars.mjs';
import { defineAudioOf } from './listen.mjs';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, moq, rtmp, ffmpeg, folder, ...wanted] = process.argv.slice(2);
const { page, until, sees, press, plays, shot, run } = await openConsole(folder, 'moq');
const open = await serveOwnSite(page);

const FRAME_MILLIS = 100;
const H264 = '-c:v libx264 -preset veryfast -rc-lookahead 0 -threads 1 -bf 2 -b_strategy 0 -g 20 -pix_fmt yuv420p';
const H265 = '-c:v libx265 -preset ultrafast -x265-params log-level=error -g 20 -pix_fmt yuv420p';

await page.evaluateOnNewDocument(defineShownNumber);
await page.evaluateOnNewDocument(defineAudioOf);
await page.evaluateOnNewDocument(() => {
  window.weft = () => document.querySelector('weft-player');
});

/** Publishes numbered frames and a tone in AAC. */
function publish(path, video = H264, width = 192) {
  const inputs = `-re -f lavfi -i ${bars(width, 1000 / FRAME_MILLIS)} -re -f lavfi -i sine=440:r=48000`;
  const words = `-v fatal -nostdin ${inputs} ${video} -c:a aac -aac_coder fast -f flv ${rtmp}/${path}`;
  const encoder = spawn(ffmpeg, words.split(' '), { stdio: ['ignore', 'ignore', 'inherit'] });
  process.on('exit', () => encoder.kill());
  return encoder;
}

const openPlayer = (path, attributes = '', transports = 'moq') =>
  open(`<script src="${hls}/weft-player.js"></script>
    <weft-player src="${hls}/${path}" transports="${transports}" ${attributes}></weft-player>`);

const hasCode = (code) => until((code) => window.weft().code === code, code);

/** Unmutes the player, and waits for the tone. */
async function hearsTone() {
  await until(() => window.weft().facts.session?.sound);
  await page.evaluate(() => {
    window.weft().video.muted = false;
    window.analyser = new AnalyserNode(new AudioContext(), { fftSize: 4096, smoothingTimeConstant: 0 });
    window.analyser.context.createMediaStreamSource(window.audioOf(window.weft())).connect(window.analyser);
  });
  await until(() => {
    const { analyser } = window;
    const levels = new Float32Array(analyser.frequencyBinCount);
    analyser.getFloatFrequencyData(levels);
    const pitch = (levels.indexOf(Math.max(...levels)) * analyser.context.sampleRate) / analyser.fftSize;
    return Math.abs(pitch - 440) < 20;
  });
}

/** Returns the number and date of each of the next frames, which must come in order. */
async function nextFrames(count) {
  const frames = await page.evaluate(async (count) => {
    const player = window.weft();
    const frames = [];
    while (frames.length < count) {
      await new Promise((done) => player.video.requestVideoFrameCallback(done));
      frames.push({ number: window.shownNumber(player.video), date: player.frameDate });
    }
    return frames;
  }, count);
  const numbers = frames.map(({ number }) => number);
  const sorted = numbers.toSorted((a, b) => a - b);
  assert.deepEqual(numbers, sorted);
  assert.ok(numbers.at(-1) - numbers[0] >= count / 2, `${numbers}`);
  return frames;
}

/** Posts messages for frames that are yet to be shown. Each must come once, and never before its frame. */
async function expectMessagesWithFrames(path) {
  await until(() => window.weft().frameDate !== null);
  await page.evaluate(() => {
    const player = window.weft();
    window.pairs = [];
    player.addEventListener('data', ({ detail }) => window.pairs.push([detail.data, window.shownNumber(player.video)]));
  });
  const { number, date } = (await nextFrames(10)).at(-1);
  const messages = Array.from({ length: 10 }, (_, at) => ({
    name: 'boxes',
    // A little early, because dates may be corrected meanwhile.
    date: new Date(date + (at + 14.6) * FRAME_MILLIS).toISOString(),
    data: number + at + 15,
  }));
  const response = await fetch(`${hls}/${path}/data.json`, { method: 'POST', body: JSON.stringify(messages) });
  assert.ok(response.ok, await response.text());
  await until((count) => window.pairs.length >= count, messages.length);
  const pairs = await page.evaluate(() => window.pairs);
  assert.deepEqual(
    pairs.map(([sent]) => sent),
    messages.map(({ data }) => data),
  );
  console.log(`messages and the frames shown with them: ${pairs.join(' ')}`);
  // A busy browser skips frames.
  const exact = pairs.filter(([sent, shown]) => sent === shown);
  assert.ok(pairs.every(([sent, shown]) => shown >= sent) && exact.length >= pairs.length / 2);
}

async function logIn(user) {
  await sees('#login');
  await page.type('#user', user);
  await page.type('#pass', 'secret\n');
}

const STEPS = {
  async plays() {
    const encoder = publish('live/cam');
    await openPlayer('live/cam', 'timed-data');
    await plays(1, 'moq');
    await hearsTone();
    await expectMessagesWithFrames('live/cam');
    encoder.kill();
  },

  async troubles() {
    await openPlayer('private/cam');
    await hasCode('loginNeeded');
    const logIn = (text) => page.evaluate((value) => Reflect.set(window.weft(), 'authorization', value), text);
    await logIn(`Basic ${btoa('viewer:wrong')}`);
    await hasCode('loginRefused');
    await logIn(`Basic ${btoa('viewer:secret')}`);
    await hasCode('notLive');
    const encoder = publish('private/cam');
    await plays(1, 'moq');
    encoder.kill();
    await hasCode('offline');
  },

  /** A second publisher takes the path over, with another size. */
  async changes() {
    const first = publish('live/changing');
    await openPlayer('live/changing');
    await plays(1, 'moq');
    const second = publish('live/changing', H264, 384);
    await until(() => window.weft().video.videoWidth === 384);
    await nextFrames(10);
    await hearsTone();
    for (const encoder of [first, second]) encoder.kill();
  },

  async delay() {
    const encoder = publish('live/late');
    await openPlayer('live/late', 'timed-data delay="3"');
    await plays(1, 'moq');
    const { date } = (await nextFrames(10)).at(-1);
    const delay = Date.now() - date;
    assert.ok(delay > 2700 && delay < 4500, `${delay} ms`);
    encoder.kill();
  },

  /** This Chromium has no H.265. */
  async 'left-out'() {
    const encoder = publish('live/h265', H265);
    await openPlayer('live/h265');
    await plays(1, 'moq');
    await hearsTone();
    assert.deepEqual(await page.evaluate(() => window.weft().facts.leftOut), ['H.265']);
    encoder.kill();
  },

  /** Other browsers show the frames through a canvas. */
  async canvas() {
    const encoder = publish('live/canvas');
    await open(`<script>delete window.MediaStreamTrackGenerator</script><script src="${hls}/weft-player.js"></script>
      <weft-player src="${hls}/live/canvas" transports="moq" timed-data></weft-player>`);
    await plays(1, 'moq');
    await expectMessagesWithFrames('live/canvas');
    encoder.kill();
  },

  async 'falls-back'() {
    publish('live/cam');
    await openPlayer('live/cam', '', 'moq websocket');
    await plays(1, 'websocket');
  },

  async pages() {
    await page.goto(`${moq}/studio/publish`);
    await press('#publish:enabled');
    await logIn('author');
    await sees('#say', 'Live');
    await page.select('#video-size', '640x360');
    await page.select('#video-rate', '15');
    const viewer = await page.browser().newPage();
    await viewer.goto(`${moq}/studio/`);
    const codecs = await page.$eval('#video-codec', ({ options }) => [...options].map(({ value }) => value));
    assert.deepEqual(codecs, ['h264', 'vp8', 'vp9', 'av1']);
    const isPlaying = () => {
      const { transport, state, video, facts } = document.querySelector('weft-player');
      const frames = video.getVideoPlaybackQuality().totalVideoFrames;
      return transport === 'moq' && state === 'playing' && video.videoWidth === 640 && frames > 20 && facts.hasAudio;
    };
    await viewer.waitForFunction(isPlaying, { polling: 100, timeout: 60000 });
    await viewer.screenshot({ path: `${folder}/moq-page.png` });
    await page.bringToFront();
    await sees('#figures', '640 × 360');
    await shot('publisher');
    await press('#publish', 'Stop');
    await viewer.waitForFunction(() => document.querySelector('weft-player').code === 'offline', { polling: 100 });
  },
};

await run(Object.fromEntries(wanted.map((name) => [name, STEPS[name]])));
