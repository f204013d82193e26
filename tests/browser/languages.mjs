// Checks that the player changes the audio language, and that it shows CEA-608.
//
//     node languages.mjs HLS_PORT_URL WEBRTC_PORT_URL FOLDER_FOR_SCREENSHOTS
//
// `cam` and `radio` have English at 440 Hz and Spanish at 880 Hz. The captions of `cam` are those of `embedded.rs`.

import assert from 'node:assert/strict';
import { defineAudioOf } from './listen.mjs';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, webrtc, folder] = process.argv.slice(2);
const { page, until, shot, run } = await openConsole(folder, 'languages');
const open = await serveOwnSite(page);

const PITCHES = { en: 440, es: 880 };

await page.evaluateOnNewDocument(defineAudioOf);
await page.evaluateOnNewDocument(() => {
  window.weft = () => document.querySelector('weft-player');
  let analyser = null;
  let stream = null;
  /** Returns the loudest frequency of what the player plays, or 0. */
  window.pitch = () => {
    const { video } = window.weft();
    video.muted = false;
    if (!analyser) {
      analyser = new AnalyserNode(new AudioContext(), { fftSize: 4096, smoothingTimeConstant: 0 });
      analyser.context.createMediaElementSource(video).connect(analyser).connect(analyser.context.destination);
    }
    const current = window.audioOf(window.weft());
    if (current !== stream && current?.getAudioTracks().length) {
      stream = current;
      analyser.context.createMediaStreamSource(stream).connect(analyser);
    }
    const levels = new Float32Array(analyser.frequencyBinCount);
    analyser.getFloatFrequencyData(levels);
    const loudest = Math.max(...levels);
    return loudest < -60 ? 0 : (levels.indexOf(loudest) * analyser.context.sampleRate) / analyser.fftSize;
  };
});

async function hears(language, transport) {
  const isHeard = (pitch, transport) => window.weft().transport === transport && Math.abs(window.pitch() - pitch) < 20;
  await until(isHeard, PITCHES[language], transport);
  const { languages, leftOut } = await page.evaluate(() => ({
    languages: window.weft().languages,
    leftOut: window.weft().facts.leftOut ?? [],
  }));
  assert.deepEqual({ languages, leftOut }, { languages: ['en', 'es'], leftOut: [] });
}

const setLanguage = (language) =>
  page.$eval('weft-player', (player, tag) => Reflect.set(player, 'language', tag), language);

async function chooseInMenu(language) {
  const menu = await page.waitForSelector('weft-player >>> [part=languages]', { visible: true });
  assert.deepEqual(await menu.evaluate(({ options }) => [...options].map(({ text }) => text)), ['English', 'Español']);
  await menu.select(language);
}

async function seesCaption(text) {
  await until((text) => {
    const [track] = window.weft().video.textTracks;
    return (
      track?.label === 'CC1' && track.mode === 'showing' && track.activeCues[0]?.getCueAsHTML().textContent === text
    );
  }, text);
}

async function playWithElement(transport) {
  await open(`<script src="${hls}/weft-player.js"></script>
    <weft-player src="${hls}/cam" transports="${transport}" language="spa" closed-captions></weft-player>`);
  await hears('es', transport);
  await setLanguage('fr');
  await hears('en', transport);
  await setLanguage('es-MX');
  await hears('es', transport);
  await seesCaption('<i>POP & ON');
  await shot(transport);
  await seesCaption('ROLL\nUP');
}

async function playPage(url, transport) {
  await page.goto(url);
  await hears('en', transport);
  await chooseInMenu('es');
  await hears('es', transport);
  await shot(`page-${transport}`);
}

async function playTimeline() {
  await page.goto(`${hls}/cam/?language=es`);
  await hears('es', 'hls');
  await (await page.waitForSelector('.tl-slider', { visible: true })).press('ArrowLeft');
  await hears('es', 'recording');
  await chooseInMenu('en');
  await hears('en', 'recording');
  await shot('timeline');
}

await run({
  WebRTC: () => playWithElement('webrtc'),
  WebSocket: () => playWithElement('websocket'),
  MoQ: () => playWithElement('moq'),
  HLS: () => playWithElement('hls'),
  'the WebRTC page': () => playPage(`${webrtc}/cam/`, 'webrtc'),
  'radio on the HLS page': () => playPage(`${hls}/radio/`, 'hls'),
  'the timeline': playTimeline,
});
