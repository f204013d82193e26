// Watches 16 cameras on the wall, behind a proxy, and then embeds the player in a page of another origin.
//
//     node wall.mjs CONSOLE_URL HLS_PORT_URL FOLDER_FOR_SCREENSHOTS
//
// `shop/cam1` has a small rendition that is 160 pixels wide. The user `guard` may read everything but `secret`.

import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { DESKTOP, PHONE, openConsole } from './steps.mjs';

const [url, hls, folder] = process.argv.slice(2);
const { page, until, sees, go, shots, press, fill, plays, run } = await openConsole(folder, 'wall');
const widthOfFirst = (width) => until((width) => document.querySelector('weft-player').video.videoWidth === width, width);

const site = createServer((request, response) => {
  const players = new URL(request.url, hls).searchParams.getAll('player').map((attributes) => `<weft-player style="width: 300px; float: left" ${attributes}></weft-player>`);
  response.setHeader('Content-Type', 'text/html');
  response.end(`<!doctype html><script src="${hls}/weft-player.js"></script>${players.join('')}`);
});
await new Promise((done) => { site.listen(0, '127.0.0.1', done); });
const source = (path) => `src="${hls.replace('://', '://guard:secret@')}/${path}"`;
const embed = (...players) => page.goto(`http://127.0.0.1:${site.address().port}/?${new URLSearchParams(players.map((one) => ['player', one]))}`);
const says = (text) => until((text) => document.querySelector('weft-player').message.includes(text), text);

await run({
  async 'log in'() {
    await page.goto(`${url}#wall?group=shop`);
    await fill({ user: 'guard', secret: 'secret\n' });
    await sees('.cell');
  },
  async 'sixteen tiles play'() {
    const start = Date.now();
    await until(() => [...document.querySelectorAll('weft-player')].filter((player) => player.state === 'playing').length === 16);
    console.log(`sixteen tiles show video after ${Date.now() - start} ms`);
    await plays(16, 'websocket');
    await widthOfFirst(160);
    await sees('.cell:nth-child(2)', 'shop/cam2');
    await shots('tiles');
  },
  async 'hidden tiles stop'() {
    await page.setViewport({ ...PHONE, height: 500 });
    await until(() => document.querySelector('.cell:last-child weft-player').state === 'stopped' && document.querySelector('weft-player').state === 'playing');
    await page.setViewport(DESKTOP);
    await plays(16);
  },
  async 'the address holds the layout'() {
    await page.select('[aria-label=Tiles]', '4');
    await press('button', 'Next');
    await until(() => location.hash.includes('page=1'));
    await page.reload();
    await sees('.title', '5–8 of 16');
    await plays(4);
  },
  async 'save a group'() {
    await press('button', 'Choose');
    await press('dialog [value="shop/cam1"]', '', 'Space');
    await fill({ group: 'Entrance\n' });
    await sees('[aria-label=Group]', 'Entrance');
    await plays(1);
  },
  async 'full screen takes the original'() {
    await page.keyboard.press('f');
    await until(() => document.fullscreenElement);
    await widthOfFirst(320);
    await page.evaluate(() => document.exitFullscreen());
  },
  async 'the camera page uses WebRTC through the proxy'() {
    await go('path?path=shop/cam2');
    await sees('h1', 'shop/cam2');
    await plays(1, 'webrtc');
  },
  async 'each transport plays on another site'() {
    for (const [transport, path] of [['webrtc', 'shop/cam2'], ['websocket', 'shop/cam2'], ['hls', 'shop/cam2'], ['mjpeg', 'jpeg']]) {
      await embed(`${source(path)} transports="${transport}"`);
      await plays(1, transport);
    }
  },
  async 'it falls back by the codec'() {
    await embed(source('reordered'));
    await plays(1, 'websocket');
    await embed(source('jpeg'));
    await plays(1, 'mjpeg');
    await embed(`${source('vp8')} transports="websocket hls webrtc"`);
    await plays(1, 'webrtc');
  },
  async 'video plays although the audio has stopped'() {
    await embed(`${source('mute')} transports="websocket"`);
    await until(() => document.querySelector('weft-player').video?.getVideoPlaybackQuality().totalVideoFrames > 50);
  },
  async 'a connection that falls behind is replaced'() {
    // The first connection delivers at half speed, like a proxy that buffers for a slow link.
    const { identifier } = await page.evaluateOnNewDocument(() => {
      window.sockets = [];
      window.WebSocket = class extends WebSocket {
        set onmessage(receive) {
          const [opened, isSlow] = [performance.now(), Boolean(receive) && window.sockets.push(this) === 1];
          const delay = (event) => setTimeout(() => this.readyState === WebSocket.OPEN && receive(event), performance.now() - opened);
          super.onmessage = isSlow ? delay : receive;
        }
      };
    });
    await embed(`${source('shop/cam2')} transports="websocket"`);
    await until(() => window.sockets.length > 1 && window.sockets[0].readyState === WebSocket.CLOSED);
    await plays(1, 'websocket');
    await page.removeScriptToEvaluateOnNewDocument(identifier);
  },
  async 'it says why nothing plays'() {
    await embed(source('h265'));
    await says('cannot play the video (H.265)');
    await embed(`${source('vp8')} transports="websocket hls"`);
    await until(() => document.querySelector('weft-player').shadowRoot.textContent.includes('cannot play the video (VP8)'));
    await plays(1, 'websocket');
    await embed(source('absent'));
    await says('not live yet');
    await embed(source('secret'));
    await says('no permission');
    await embed(`src="${hls}/shop/cam2"`);
    await says('needs a login');
    await page.$eval('weft-player', (player) => { player.authorization = 'Bearer guard:secret'; });
    await plays(1);
  },
  async 'sixteen players fall back without UDP'() {
    // Without relays, this policy sends no packet, like a firewall that drops UDP.
    await page.evaluateOnNewDocument(() => {
      window.RTCPeerConnection = class extends RTCPeerConnection {
        constructor(settings) { super({ ...settings, iceTransportPolicy: 'relay' }); }
      };
    });
    await embed(`${source('shop/cam2')} transports="webrtc"`);
    await says('of 127.0.0.1 cannot be reached');
    await embed(...Array.from({ length: 16 }, (_, at) => source(`shop/cam${at + 1}`)));
    await plays(16, 'websocket');
    await page.goto(`${url}#wall?group=shop`);
    await plays(16, 'websocket');
  },
});
