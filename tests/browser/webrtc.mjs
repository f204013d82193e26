// Opens a WebRTC page in headless Chromium, or in Firefox with WEFT_BROWSER=firefox, and prints its state ten times per second
// as JSON lines.
//
//     node webrtc.mjs read URL SCREENSHOT         plays; SIGUSR1 takes a screenshot, SIGUSR2 resets the longest gap; with
//                                                 WEFT_PROXY=1 the page is behind a proxy with a path prefix
//     node webrtc.mjs listen URL SCREENSHOT       plays, also on the HLS page, and measures the tone
//     node webrtc.mjs sync URL SCREENSHOT         plays, also on the HLS page, and times clicks at a sound device against flashes
//     node webrtc.mjs publish URL SCREENSHOT      clicks Publish on the publisher page, using the fake camera and microphone
//     node webrtc.mjs clock URL SCREENSHOT        publishes timestamped frames and a tone from a script, in VP8 or the codec
//                                                 in WEFT_VIDEO_CODEC
//     node webrtc.mjs layers URL SCREENSHOT       publishes the camera in three simulcast layers over its own connection
//     node webrtc.mjs simulcast URL SCREENSHOT    like publish, with the page's simulcast option and a noisy camera
//     node webrtc.mjs tile URL SCREENSHOT         like read, at half the size until SIGUSR2
//
// It exits on SIGTERM or SIGINT. Every reader decodes the timestamps in the frames.

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import puppeteer from 'puppeteer-core';
import { listen, pairUp, watchFlashes } from './listen.mjs';
import { behindProxy } from './proxy.mjs';
import { startSoundDevice } from './sound_device.mjs';

const [role, url, screenshot] = process.argv.slice(2);
const [width, height] = (process.env.WEFT_VIEWPORT || '640x480').split('x').map(Number);
const isFirefox = process.env.WEFT_BROWSER === 'firefox';
const profile = mkdtempSync(join(tmpdir(), isFirefox ? 'weft-firefox-' : 'weft-chromium-'));
const device = role === 'sync' ? await startSoundDevice(profile) : null;
const firefox = {
  browser: 'firefox',
  executablePath: process.env.WEFT_FIREFOX || '/usr/bin/firefox-esr',
  // Firefox refuses to run as root if HOME belongs to another user, as it does in a container job on GitHub.
  env: { ...(device?.env ?? process.env), HOME: profile },
  extraPrefsFirefox: {
    'media.navigator.streams.fake': true,
    'media.navigator.permission.disabled': true,
    'media.autoplay.default': 0,
    'media.autoplay.blocking_policy': 0,
    'media.volume_scale': device ? '1.0' : '0.0',
  },
};
const chromium = {
  executablePath: process.env.WEFT_CHROMIUM || '/usr/bin/chromium',
  args: [
    '--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
    '--disable-component-update', '--disable-sync', '--autoplay-policy=no-user-gesture-required',
    '--use-fake-device-for-media-stream', '--use-fake-ui-for-media-stream',
  ],
};
const browser = await puppeteer.launch({
  ...(device && { env: device.env, ignoreDefaultArgs: ['--mute-audio'] }),
  ...(isFirefox ? firefox : chromium),
  headless: true,
  userDataDir: profile,
  handleSIGINT: false,
  handleSIGTERM: false,
  acceptInsecureCerts: true,
});

const end = async () => {
  await browser.close().catch(() => {});
  device?.stop();
  rmSync(profile, { recursive: true, force: true, maxRetries: 3 });
  process.exit(0);
};
process.on('SIGINT', end);
process.on('SIGTERM', end);

const page = await browser.newPage();
await page.setViewport(role === 'tile' ? { width: width / 2, height: height / 2 } : { width, height });
if (role === 'tile') process.on('SIGUSR2', () => page.setViewport({ width, height }));
page.on('console', (message) => console.error(`console: ${message.text()}`));
page.on('pageerror', (error) => console.error(`page error: ${error.message}`));
process.on('SIGUSR1', () => page.screenshot({ path: screenshot }).then(() => console.log('{"screenshot":true}')));
const forget = () => {
  window.gap = 0;
};
process.on('SIGUSR2', () => page.evaluate(forget).then(() => console.log('{"forgotten":true}')));
await page.goto(process.env.WEFT_PROXY ? await behindProxy(url) : url, { waitUntil: 'domcontentloaded' });

// A timestamp is 32 black or white bars, one per bit, followed by a four-bit checksum to detect frames without one.
const BARS = 36;

/** Publishes frames with a timestamp barcode, and a tone. */
function publishClock(bars, videoCodec) {
  const canvas = document.createElement('canvas');
  Object.assign(canvas, { width: 720, height: 360 });
  const context = canvas.getContext('2d');
  let hue = 0;
  setInterval(() => {
    hue = (hue + 3) % 360;
    context.fillStyle = `hsl(${hue} 60% 40%)`;
    context.fillRect(0, 0, canvas.width, canvas.height);
    const now = Date.now() % 2 ** 32;
    let sum = 0;
    const bit = (at, on) => {
      context.fillStyle = on ? '#fff' : '#000';
      context.fillRect(at * 20, 0, 20, 120);
    };
    for (let at = 0; at < 32; at += 1) {
      const on = Math.floor(now / 2 ** at) % 2;
      sum += on;
      bit(at, on);
    }
    for (let at = 32; at < bars; at += 1) bit(at, (sum >> (at - 32)) & 1);
  }, 33);
  const sound = new AudioContext();
  const tone = new OscillatorNode(sound, { frequency: 440 });
  const out = new MediaStreamAudioDestinationNode(sound);
  tone.connect(out);
  tone.start();
  const stream = new MediaStream([...canvas.captureStream(30).getVideoTracks(), ...out.stream.getAudioTracks()]);
  const endpoint = new URL('whip', location.href);
  endpoint.search = location.search;
  const nodes = (new URLSearchParams(location.search).get('nodes') || '').split(',').filter(Boolean);
  window.publisher = new window.WeftPublisher({ url: endpoint.href, nodes, stream, videoCodec, onState: (state) => console.log(state) });
}

/** Publishes the camera in three layers (RFC 8853). */
async function publishLayers() {
  const stream = await navigator.mediaDevices.getUserMedia({ video: { width: 1280, height: 720 } });
  const pc = new RTCPeerConnection();
  const sendEncodings = [{ rid: 'h' }, { rid: 'm', scaleResolutionDownBy: 2 }, { rid: 'l', scaleResolutionDownBy: 4 }];
  const sender = pc.addTransceiver(stream.getVideoTracks()[0], { direction: 'sendonly', streams: [stream], sendEncodings });
  const { codecs } = RTCRtpSender.getCapabilities('video');
  sender.setCodecPreferences(codecs.filter((codec) => ['video/H264', 'video/rtx'].includes(codec.mimeType)));
  await pc.setLocalDescription(await pc.createOffer());
  const headers = { 'Content-Type': 'application/sdp' };
  const answer = await fetch('whip', { method: 'POST', headers, body: pc.localDescription.sdp });
  await pc.setRemoteDescription({ type: 'answer', sdp: await answer.text() });
  window.publisher = { connection: pc, state: 'layers', endpoint: 'whip' };
}

/** Replaces the camera with moving noise, for which an encoder uses its whole bitrate, and ticks the simulcast option. */
function chooseSimulcast() {
  const canvas = Object.assign(document.createElement('canvas'), { width: 640, height: 480 });
  const context = canvas.getContext('2d');
  setInterval(() => {
    for (let count = 0; count < 150; count += 1) {
      context.fillStyle = `hsl(${Math.random() * 360} 80% ${Math.random() * 100}%)`;
      context.fillRect(Math.random() * 640, Math.random() * 480, 12, 12);
    }
  }, 50);
  const getUserMedia = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  navigator.mediaDevices.getUserMedia = async ({ audio, video }) => new MediaStream([
    ...(video ? canvas.captureStream(20).getTracks() : []), ...(audio ? (await getUserMedia({ audio })).getTracks() : []),
  ]);
  document.getElementById('video-simulcast').checked = true;
  document.getElementById('video-bitrate').value = '1200';
}

/** Reads the timestamp from each frame of the page's video. */
function readClock(bars) {
  const video = document.querySelector('weft-player')?.video ?? document.querySelector('video');
  const canvas = document.createElement('canvas');
  const context = canvas.getContext('2d', { willReadFrequently: true });
  window.latencies = [];
  const look = () => {
    video.requestVideoFrameCallback(look);
    const at = performance.now();
    window.gap = Math.max(window.gap || 0, at - (window.lastFrame || at));
    window.lastFrame = at;
    const scale = video.videoWidth / 720;
    Object.assign(canvas, { width: 720, height: 1 });
    context.drawImage(video, 0, 60 * scale, video.videoWidth, 1, 0, 0, 720, 1);
    const { data } = context.getImageData(0, 0, 720, 1);
    let [time, sum, told] = [0, 0, 0];
    for (let at = 0; at < bars; at += 1) {
      const on = data[(at * 20 + 10) * 4 + 1] > 127 ? 1 : 0;
      if (at < 32) time += on * 2 ** at;
      if (at < 32) sum += on;
      else told += on << (at - 32);
    }
    if ((sum & 15) !== told) return;
    const late = (Date.now() % 2 ** 32) - time;
    if (late >= 0 && late < 60000) window.latencies.push(late);
    window.latencies.splice(0, window.latencies.length - 100);
  };
  video.requestVideoFrameCallback(look);
}

/** Returns the page's state. */
async function state() {
  const session = window.reader || window.publisher;
  const video = document.querySelector('weft-player')?.video ?? document.querySelector('video');
  const pc = session && session.connection;
  const stats = pc ? [...(await pc.getStats().catch(() => [])).values()] : [];
  const one = (type, kind) => stats.find((entry) => entry.type === type && entry.kind === kind) || {};
  const codecs = Object.fromEntries(stats.filter((entry) => entry.type === 'codec').map((entry) => [entry.id, entry.mimeType]));
  const flow = window.reader ? 'inbound-rtp' : 'outbound-rtp';
  const [picture, sound] = [one(flow, 'video'), one(flow, 'audio')];
  const sorted = [...(window.latencies || [])].sort((a, b) => a - b);
  return {
    say: document.getElementById('say').textContent,
    note: (document.getElementById('note') || {}).textContent || '',
    view: document.body.dataset.view || '',
    transport: document.querySelector('weft-player')?.transport,
    state: session ? session.state : '',
    endpoint: session ? session.endpoint : '',
    frames: picture.framesDecoded || picture.framesEncoded || 0,
    dropped: picture.framesDropped || 0,
    lost: (picture.packetsLost || 0) + (sound.packetsLost || 0),
    keyframes: picture.keyFramesDecoded || picture.keyFramesEncoded || 0,
    width: video ? video.videoWidth : 0,
    paused: video ? video.paused : true,
    time: video ? video.currentTime : 0,
    video: codecs[picture.codecId] || '',
    audio: codecs[sound.codecId] || '',
    level: sound.audioLevel || 0,
    sounds: sound.packetsReceived || 0,
    samples: sound.totalSamplesReceived || 0,
    concealed: sound.concealedSamples || 0,
    freezes: picture.freezeCount || 0,
    frozen: picture.totalFreezesDuration || 0,
    shown: video && video.getVideoPlaybackQuality ? video.getVideoPlaybackQuality().totalVideoFrames : 0,
    // In milliseconds: the time since the last frame, the longest gap between frames, and the median capture-to-display delay.
    age: window.lastFrame ? performance.now() - window.lastFrame : null,
    gap: window.gap || 0,
    // How many milliseconds the video is ahead of the audio.
    skew: picture.estimatedPlayoutTimestamp - sound.estimatedPlayoutTimestamp,
    heard: window.heard ? window.heard() : null,
    flashes: window.flashes?.slice(-12),
    latency: sorted.length ? sorted[sorted.length >> 1] : null,
  };
}

if (role === 'simulcast') await page.evaluate(chooseSimulcast);
if (role === 'publish' || role === 'simulcast') await (await page.waitForSelector('#publish:enabled')).click();
if (role === 'clock') await page.evaluate(publishClock, BARS, process.env.WEFT_VIDEO_CODEC || 'vp8');
if (role === 'layers') await page.evaluate(publishLayers);
if (role === 'read' || role === 'tile') await page.evaluate(readClock, BARS);
if (role === 'listen') await page.evaluate(listen);
if (role === 'sync') await page.evaluate(watchFlashes);

for (;;) {
  const said = await page.evaluate(state).catch((error) => ({ error: error.message }));
  if (said.flashes) said.heard = pairUp(device.clicks, said.flashes);
  console.log(JSON.stringify(said));
  await new Promise((done) => setTimeout(done, 100));
}
