// Plays the wall and a replay in Firefox, or in WebKitGTK, which needs the packages webkit2gtk-driver, xvfb and gstreamer1.0-libav.
//
//     unshare --net xvfb-run -a node engines.mjs WEFT_BINARY firefox|webkit

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import puppeteer from 'puppeteer-core';
import { CONSOLE, startInstallation } from './installation.mjs';

const [binary, engine] = process.argv.slice(2);
const site = await startInstallation(binary, 4);

const ENGINES = {
  async firefox() {
    const browser = await puppeteer.launch({ browser: 'firefox', executablePath: process.env.WEFT_FIREFOX || '/usr/bin/firefox-esr' });
    const page = await browser.newPage();
    await page.setViewport({ width: 1366, height: 768 });
    await page.goto(CONSOLE);
    return { evaluate: (script) => page.evaluate(script), close: () => browser.close() };
  },
  async webkit() {
    site.start('WebKitWebDriver', '--port=4444');
    const call = async (route, body, method = 'POST') => (await (await fetch(`http://127.0.0.1:4444/session${route}`, { method, body: JSON.stringify(body) })).json()).value;
    const { sessionId } = await until('the driver', () => call('', { capabilities: {} }).catch(() => null));
    await call(`/${sessionId}/url`, { url: CONSOLE });
    return {
      evaluate: (script) => call(`/${sessionId}/execute/sync`, { script: `return (${script})()`, args: [] }),
      close: () => call(`/${sessionId}`, undefined, 'DELETE'),
    };
  },
};

async function until(what, check) {
  for (const began = Date.now(); Date.now() - began < 90000; await sleep(200)) {
    const result = await check();
    if (result) return result;
  }
  throw new Error(`timed out waiting for ${what}`);
}

const { evaluate, close } = await ENGINES[engine]();
const players = () => evaluate(() => [...document.querySelectorAll('weft-player')].map(({ state, transport, message, video }) => (
  { state, transport, message, time: video.currentTime, rate: video.playbackRate, frames: video.getVideoPlaybackQuality().totalVideoFrames })));

/** Waits until this many players have played for 15 s without a break. */
async function plays(count, transport) {
  let since = Date.now();
  await until(transport, async () => {
    const playing = (await players()).filter((one) => one.state === 'playing' && one.transport === transport);
    assert.ok(engine !== 'webkit' || playing.every(({ rate }) => rate === 1));
    if (playing.length !== count) since = Date.now();
    return Date.now() - since > 15000;
  }).finally(async () => console.log(JSON.stringify(await players())));
}

try {
  await until('the login', () => evaluate(() => !document.forms.login.hidden));
  await evaluate(() => {
    const { login } = document.forms;
    login.user.value = 'owner';
    login.secret.value = 'secret';
    login.requestSubmit();
  });
  await plays(4, 'websocket');
  site.broken.add(4);
  await until('the refusal of a WebSocket', async () => (await players())[3].message.includes('offline'));
  site.broken.clear();
  await plays(4, 'websocket');
  await evaluate(() => { location.hash = `path?path=cam1&at=${new Date(Date.now() - 30000).toISOString()}`; });
  await plays(1, 'recording');
  console.log('done: all');
} finally {
  await close();
}
process.exit(0);
