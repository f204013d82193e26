// Checks that players pair timed data with its frames.
//
//     node data.mjs HLS_PORT_URL PLAYBACK_URL API_URL DETECTOR_URL FOLDER_FOR_SCREENSHOTS
//
// Each frame of `cam` shows its number as eight bars, and the last byte of its KLV is that number. The detector uses
// the HLS port of another node than the players.

import assert from 'node:assert/strict';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, playback, api, detector, folder] = process.argv.slice(2);
const { page, until, go, shot, run } = await openConsole(folder, 'data');
const open = await serveOwnSite(page);

/** The messages of each name that are checked in a row. */
const COUNT = 100;

/** How many of their frames a browser may skip, as it does after a loss or when it is busy. */
const SKIPPED_MAX = 20;

/** The player's delay in seconds. Messages have lost packets to make up for too. */
const DELAY = 2;

await page.evaluateOnNewDocument(() => {
  window.pairs = [];
  /** The numbers of the frames that the browser has shown. */
  window.shownFrames = [];
  let last = {};
  /** Callbacks of one frame get the same number, even if the video moves on between them. */
  window.shownNumber = (video) => {
    if (last.time === document.timeline.currentTime) return last.number;
    const context = new OffscreenCanvas(128, 1).getContext('2d');
    context.drawImage(video, 0, 0, 128, 1);
    const { data } = context.getImageData(0, 0, 128, 1);
    const bits = [0, 1, 2, 3, 4, 5, 6, 7].filter((bit) => data[(bit * 16 + 8) * 4] > 128);
    last = { time: document.timeline.currentTime, number: bits.reduce((number, bit) => number + 2 ** bit, 0) };
    return last.number;
  };
  window.onEachFrame = (video, act) =>
    video.requestVideoFrameCallback(function onFrame(_, frame) {
      video.requestVideoFrameCallback(onFrame);
      window.shownFrames.push(window.shownNumber(video));
      act?.(frame);
    });
  window.notePairs = (player) => {
    window.onEachFrame(player.video);
    player.addEventListener('data', ({ detail: { name, date, data, base64 } }) => {
      const number = name === 'klv' ? atob(base64).charCodeAt(19) : Number(data[0]?.label);
      const error = player.frameDate - Date.parse(date);
      window.pairs.push({ name, number, shown: window.shownNumber(player.video), error });
    });
  };
});

const post = (message) =>
  fetch(`${detector}/cam/data.json`, {
    method: 'POST',
    body: JSON.stringify(message),
    headers: { Authorization: 'Bearer detector:secret' },
  });

/** Calls `act` for each message of `data.sse`, in turn. */
async function readEvents(url, act) {
  const { body } = await fetch(url);
  let rest = '';
  for await (const text of body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop();
    for (const line of lines) if (line.startsWith('data: ')) await act(JSON.parse(line.slice(6)));
  }
}

/** The last date of each number. */
const frameDates = new Map();

/** The number of the newest frame, without wrapping. */
let newestFrame = 0;

// The detector answers each frame's KLV with boxes, and every tenth with captions.
readEvents(`${detector}/cam/data.sse?name=klv`, async ({ date, base64 }) => {
  const number = atob(base64).charCodeAt(19);
  frameDates.set(number, Date.parse(date));
  newestFrame += (number - newestFrame) & 255;
  const boxes = { name: 'boxes', date, data: [{ x: 0.25, y: 0.25, width: 0.5, height: 0.5, label: String(number) }] };
  const captions = ['en', 'de'].map((language) => ({ name: 'captions', date, language, data: `<b>${language} &lt;` }));
  await post(number % 10 === 0 ? [boxes, ...captions] : boxes);
}).catch(console.error);

/**
 * Checks the next messages of these names. Each must come once, in order, and with its own frame. Only if the browser never
 * showed that, it must come with the first frame after it.
 */
async function expectPairs(...names) {
  // A live player hurries through the frames that the node had cached.
  await until(() => window.pairs.length > 0 && window.shownFrames.length > 10);
  await page.evaluate(() => {
    window.pairs = [];
    window.shownFrames = window.shownFrames.slice(-30);
  });
  const isComplete = (names, count) =>
    names.every((name) => window.pairs.filter((pair) => pair.name === name).length >= count);
  await until(isComplete, names, COUNT);
  const { all, frames } = await page.evaluate(() => ({ all: window.pairs, frames: window.shownFrames }));
  for (const name of names) {
    const pairs = all.filter((pair) => pair.name === name).slice(0, COUNT);
    const numbers = pairs.map(({ number }) => number);
    const expected = numbers.map((_, at) => (numbers[0] + at) % 256);
    assert.deepEqual(numbers, expected, name);
    const firstShownFrom = (number) => (number + Math.min(...frames.map((shown) => (shown - number) & 255))) % 256;
    const wrong = pairs.filter(({ number, shown }) => shown !== firstShownFrom(number));
    assert.deepEqual(wrong, [], `${name}, with the frames ${frames}`);
    const exact = pairs.filter(({ number, shown }) => number === shown);
    const misdated = exact.filter(({ error = 0 }) => Math.abs(error) >= 2);
    assert.deepEqual(misdated, [], name);
    const skipped = numbers.filter((number) => !frames.includes(number));
    console.log(`${name}: ${exact.length} of ${COUNT} with their frame; frames that the browser skipped: [${skipped}]`);
    assert.ok(COUNT - exact.length <= SKIPPED_MAX, name);
  }
}

/** Waits for a track for each language, with the text as it was posted. */
async function expectCaptions() {
  await until(() => {
    const tracks = [...document.querySelector('weft-player').video.textTracks];
    const texts = tracks.map((it) => `${it.language} ${it.mode} ${it.activeCues[0]?.getCueAsHTML().textContent}`);
    return texts.join() === 'en showing <b>en &lt;,de hidden <b>de &lt;';
  });
}

async function playWithElement(transport) {
  await open(`<script src="${hls}/weft-player.js"></script>
    <weft-player src="${hls}/cam" transports="${transport}" timed-data delay="${DELAY}"></weft-player>
    <script>notePairs(document.querySelector('weft-player'))</script>`);
  // A browser builds up the delay of WebRTC gradually.
  const isDelayed = (seconds) => {
    const { frameDate } = document.querySelector('weft-player');
    return frameDate !== null && Date.now() - frameDate > seconds * 900;
  };
  await until(isDelayed, DELAY);
  await expectPairs('klv', 'boxes');
  await expectCaptions();
}

async function playWithHlsJs(url) {
  await open('<script src="/hls.js"></script><video muted autoplay></video>');
  await page.evaluate((url) => {
    const video = document.querySelector('video');
    const player = new window.Hls({ enableEmsgKLVMetadata: true });
    const waiting = [];
    player.on(window.Hls.Events.FRAG_PARSING_METADATA, (_, { samples }) => waiting.push(...samples));
    window.onEachFrame(video, ({ mediaTime }) => {
      while (waiting[0]?.pts < mediaTime + 0.002)
        window.pairs.push({ name: 'klv', number: waiting.shift().data[19], shown: window.shownNumber(video) });
    });
    player.loadSource(url);
    player.attachMedia(video);
  }, url);
  await expectPairs('klv');
}

/**
 * Checks `frameDate` in a player that gets no messages. Every tenth frame begins a segment, and so has a date of the playlist.
 * KLV cannot serve here, because a playlist takes on a correction of the dates only gradually.
 */
async function dateByPlaylist() {
  await open(`<script src="${hls}/weft-player.js"></script>`);
  const play = (src, earlierFrame) => {
    // Another scheme hides the messages, and leaves the frames and their dates as they are.
    const { arrayBuffer } = Response.prototype;
    Response.prototype.arrayBuffer = async function () {
      const bytes = new Uint8Array(await arrayBuffer.call(this));
      const text = new TextDecoder('latin1').decode(bytes);
      for (const { index } of text.matchAll(/urn:weft:data/g)) bytes[index] = 0x78;
      return bytes.buffer;
    };
    const player = Object.assign(document.createElement('weft-player'), { src, transports: 'hls', timedData: true });
    document.body.append(player);
    window.errors = [];
    player.addEventListener('data', () => window.errors.push('a message'));
    window.onEachFrame(player.video, () => {
      const number = earlierFrame + ((window.shownNumber(player.video) - earlierFrame) & 255);
      // The player's own callback may come after this one.
      requestAnimationFrame(() => {
        const start = player.frameDate - (number % 10) * 100;
        const { segments } = player.facts.session.tracks[0].list;
        window.errors.push(Math.min(...segments.map(({ date }) => Math.abs(date - start))));
      });
    });
  };
  await page.evaluate(play, `${hls}/cam`, newestFrame - 100);
  await until(() => window.errors.length >= 30);
  const errors = await page.evaluate(() => window.errors);
  assert.ok(Math.max(...errors) < 1, `errors in ms: ${errors}`);
}

/** The browser's own reading of `abs-capture-time` must be the date of each frame's KLV. */
async function readCaptureTime() {
  await open('<video muted autoplay></video>');
  await page.evaluate(async (whep) => {
    const connection = new RTCPeerConnection();
    const transceiver = connection.addTransceiver('video', { direction: 'recvonly' });
    const extensions = transceiver.getHeaderExtensionsToNegotiate();
    extensions.find(({ uri }) => uri.endsWith('abs-capture-time')).direction = 'sendrecv';
    transceiver.setHeaderExtensionsToNegotiate(extensions);
    await connection.setLocalDescription();
    const headers = { 'Content-Type': 'application/sdp' };
    const response = await fetch(whep, { method: 'POST', headers, body: connection.localDescription.sdp });
    await connection.setRemoteDescription({ type: 'answer', sdp: await response.text() });
    const video = document.querySelector('video');
    video.srcObject = new MediaStream([transceiver.receiver.track]);
    window.dates = [];
    window.onEachFrame(video, ({ rtpTimestamp }) => {
      const [source] = transceiver.receiver.getSynchronizationSources();
      if (source?.rtpTimestamp !== rtpTimestamp) return;
      window.dates.push({ number: window.shownNumber(video), captured: source.captureTimestamp });
    });
  }, `${hls}/cam/whep`);
  // The browser may show the newest frames before the detector has heard of them.
  await until(() => window.dates.length >= 30);
  const NTP_TO_UNIX = 2208988800000;
  for (const { number, captured } of await page.evaluate(() => window.dates.slice(0, 10))) {
    const error = captured - NTP_TO_UNIX - frameDates.get(number);
    assert.ok(Math.abs(error) < 2, `frame ${number} is off by ${error} ms`);
  }
}

const recordingStart = async () => (await (await fetch(`${playback}/list?path=cam`)).json())[0].start;

async function openCamera(hash) {
  await page.goto('about:blank');
  await page.goto(`${api}/console/`);
  await go(hash);
  await page.waitForSelector('canvas.boxes');
  await page.evaluate(() => window.notePairs(document.querySelector('.camera weft-player')));
}

/** Waits until the left edge of a box is drawn. */
async function expectDrawnBoxes() {
  await until(() => {
    const canvas = document.querySelector('canvas.boxes');
    const alpha = (x) => canvas.getContext('2d').getImageData(x * canvas.width, canvas.height / 2, 1, 1).data[3];
    return alpha(0.25) > 0 && alpha(0.5) === 0;
  });
  await shot('console');
}

await run({
  WebSocket: () => playWithElement('websocket'),
  WebRTC: () => playWithElement('webrtc'),
  HLS: () => playWithElement('hls'),
  'hls.js': () => playWithHlsJs(`${hls}/cam/index.m3u8`),
  'dates by the playlist': dateByPlaylist,
  'abs-capture-time': readCaptureTime,
  'hls.js in a replay': async () =>
    playWithHlsJs(`${playback}/get?path=cam&start=${await recordingStart()}&duration=20&format=hls`),
  'the console': async () => {
    await openCamera('path?path=cam');
    await until(() => {
      const last = window.pairs.filter((pair) => pair.name === 'boxes').slice(-30);
      return last.length === 30 && last.every(({ number, shown, error }) => number === shown && Math.abs(error) < 2);
    });
    await expectDrawnBoxes();
  },
  "the console's timeline": async () => {
    const at = new Date(Date.parse(await recordingStart()) + 20000).toISOString();
    await openCamera(`path?path=cam&at=${at}`);
    await until(() => document.querySelector('.camera weft-player').transport === 'recording');
    await expectPairs('klv', 'boxes');
    await expectCaptions();
    await expectDrawnBoxes();
  },
});
