// Finds a camera at a site, adds it, moves it, talks through it, and sees its motion on the timeline.
//
//     node site.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

const [url, folder] = process.argv.slice(2);
const { page, until, sees, press, lacks, fill, unfold, plays, shots, run } = await openConsole(folder, 'site');
const inPlayer = (selector, text = '') => until((selector, text) => (
  [...document.querySelector('weft-player').shadowRoot.querySelectorAll(selector)].find((one) => one.textContent.includes(text))), selector, text);

await page.evaluateOnNewDocument(() => {
  // Noise suppression would take a steady tone for noise.
  const open = navigator.mediaDevices.getUserMedia.bind(navigator.mediaDevices);
  navigator.mediaDevices.getUserMedia = () => open({ audio: { autoGainControl: false, echoCancellation: false, noiseSuppression: false } });
  window.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(settings) { window.lastConnection = super(settings); }
  };
});

await run({
  async 'log in'() {
    await page.goto(`${url}#wall`);
    await press('.account');
    await fill({ user: 'boss', secret: 'secret\n' });
    await sees('.account', 'Log out');
  },
  async search() {
    await press('button', 'Add camera');
    await unfold('node');
    await (await sees('[name=node]')).select('shop');
    await press('button', 'Search the network');
    await sees('.found button', '<b>Front door · Model-1');
    await shots('found');
    await press('.found button');
  },
  async add() {
    await fill({ name: 'shop/door', user: 'admin', password: 'p@ss&w0rd' });
    const asked = Date.now();
    await page.keyboard.press('Enter');
    await until(() => document.querySelector('dialog img')?.naturalWidth > 0);
    console.log(`from the address to a picture: ${Date.now() - asked} ms`);
    await press('dialog .primary', 'Next');
    await press('[value=events]', '', 'Space');
    await press('dialog .primary', 'Add');
    await lacks('dialog');
    await plays(1);
  },
  async move() {
    await (await inPlayer('button', 'PTZ')).press('Enter');
    await shots('controls');
    // A new size may restart the video, as another transport does.
    await page.$eval('weft-player', (player) => new Promise((resolve) => {
      player.transports = 'webrtc websocket';
      setTimeout(resolve);
    }));
    await plays(1);
    assert(await (await inPlayer('[aria-label="Pan left"]')).isVisible(), 'the buttons stay open');
    await (await inPlayer('[aria-label="Pan left"]')).press('Space', { delay: 2500 });
    await (await inPlayer('select', '<i>Gate')).select('1');
  },
  async talk() {
    await (await inPlayer('button', 'Hold to talk')).hover();
    const pressed = Date.now();
    await page.mouse.down();
    await inPlayer('button', 'Talk now');
    console.log(`from the press to the open microphone: ${Date.now() - pressed} ms`);
    await until(async () => [...(await window.lastConnection.getStats()).values()].some(({ type, packetsSent }) => type === 'outbound-rtp' && packetsSent > 250));
    await page.mouse.up();
    await inPlayer('button', 'Hold to talk');
  },
  'the motion is marked': () => sees('.tl-events i'),
});
