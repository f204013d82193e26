// Embeds `<weft-player>` in pages of another origin, and disturbs it.
//
//     node element.mjs HLS_PORT_URL FOLDER_FOR_SCREENSHOTS CAMERA_URL CONSOLE_URL
//
// The user `owner` may read `door`.

import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { openConsole } from './steps.mjs';

const [hls, folder, , api] = process.argv.slice(2);
const { page, until, shot, plays, run } = await openConsole(folder, 'element');
const SCRIPT = `<script src="${hls}/weft-player.js"></script>`;
const player = (attributes) => `${SCRIPT}<weft-player src="${hls.replace('://', '://owner:secret@')}/door" ${attributes}></weft-player>`;
const shows = (text) => until((text) => document.querySelector('weft-player').shadowRoot.textContent.includes(text), text);
const state = () => page.$eval('weft-player', (one) => one.state);
const configure = (keys) => fetch(new URL('/v3/config/global/patch', api), { method: 'PATCH', body: JSON.stringify(keys), headers: { Authorization: 'Bearer owner:secret' } });

let html = '';
const site = createServer((_, response) => response.writeHead(200, { 'Content-Type': 'text/html' }).end(`<!doctype html>${html}`));
await new Promise((done) => { site.listen(0, '127.0.0.1', done); });
function open(content, tab = page) {
  html = content;
  return tab.goto(`http://127.0.0.1:${site.address().port}/`);
}

// While `isCut` is set, WebSockets deliver nothing.
await page.evaluateOnNewDocument(() => {
  window.WebSocket = class extends WebSocket {
    set onmessage(receive) { super.onmessage = (event) => window.isCut || receive?.(event); }
  };
});

await run({
  async 'properties may be set before the script has loaded'() {
    const early = { src: `${hls}/door`, authorization: 'Bearer owner:secret', transports: 'websocket' };
    await open(`<weft-player id=p></weft-player><script>Object.assign(p, ${JSON.stringify(early)})</script>${SCRIPT}`);
    await plays(1, 'websocket');
    await page.$eval('weft-player', (one, src) => { one.src = src; }, `${hls}/absent`);
    await shows('not live yet');
    await open(`<weft-player src="${early.src}" authorization="${early.authorization}"></weft-player>${SCRIPT}`);
    await plays(1, 'webrtc');
  },
  async 'it fills any parent'() {
    const styles = ['block', 'flex', 'flex; flex-direction: column; align-items: center', 'grid; place-items: center', 'grid; place-content: center'];
    const parents = styles.flatMap((style) => ['<weft-player></weft-player>', '<div><weft-player></weft-player></div>']
      .map((content) => `<div style="width: 400px; display: ${style}">${content}</div>`));
    await open(SCRIPT + parents.join(''));
    assert.deepEqual(await page.$$eval('weft-player', (all) => all.map((one) => `${one.offsetWidth}×${one.offsetHeight}`)), parents.map(() => '400×225'));
  },
  async 'each cause has its code'() {
    const declared = await (await fetch(`${hls}/weft-player.d.ts`)).text();
    const origins = (hlsAllowOrigins) => configure({ hlsAllowOrigins, webrtcAllowOrigins: hlsAllowOrigins });
    const withLogin = hls.replace('://', '://owner:secret@');
    const sources = {
      loginNeeded: `${hls}/door`, tokenInvalid: `${hls}/door?token=weftlink${'0'.repeat(32)}`, notLive: `${withLogin}/absent`, playing: `${withLogin}/door`,
      invalidSource: 'rtsp://127.0.0.1/door', noResponse: 'http://127.0.0.1:1/door', originRefused: `${withLogin}/door`,
    };
    for (const [code, src] of Object.entries(sources)) {
      if (code === 'originRefused') await origins(['https://other.example']);
      await open(`${SCRIPT}<weft-player src="${src}"></weft-player>`);
      await until((code) => document.querySelector('weft-player').code === code, code);
      assert.ok(declared.includes(`'${code}'`), code);
    }
    await origins(['*']);
  },
  async 'it keeps its rendition while the node is full'() {
    await open(player('id=p transports=websocket small-rendition=small style="width: 400px"'));
    await plays(1);
    await configure({ capacityReaders: 1 });
    const refusal = () => page.waitForResponse((response) => response.status() === 503);
    await page.evaluate(() => {
      window.states = [];
      p.addEventListener('statechange', () => states.push(p.state));
      p.style.width = '1200px';
    });
    await refusal().then(refusal);
    assert.deepEqual(await page.evaluate(() => states), []);
    await configure({ capacityReaders: 0 });
    await until(() => states.at(-1) === 'playing');
  },
  async 'the viewer’s pause stays, and shows its age'() {
    await open(`<button onclick="p.video.pause()">Pause</button>${player('id=p')}`);
    await plays(1);
    await page.click('button');
    await shows('Picture from');
    assert.equal(await state(), 'paused');
    await shot('paused');
    await page.click('weft-player >>> [part=play]');
    await plays(1);
  },
  async 'a stopped picture shows its age'() {
    await open(player('transports="websocket hls"'));
    await plays(1, 'websocket');
    await page.evaluate(() => { window.isCut = true; });
    await shows('Picture from');
    assert.equal(await state(), 'waiting');
  },
  async 'it returns to its first transport'() {
    await plays(1, 'hls');
    await page.evaluate(() => { window.isCut = false; });
    await plays(1, 'websocket');
  },
  async 'the last frame outlasts its connection'() {
    await open(player('controls transports="webrtc"'));
    await plays(1, 'webrtc');
    await page.$eval('weft-player', (one) => {
      window.fetch = async () => new Response('', { status: 404 });
      one.facts.session.connection.getStats = async () => new Map();
    });
    await shows('is offline');
    await shot('offline');
    const middle = await page.screenshot({ clip: { x: 100, y: 100, width: 1000, height: 200 } });
    assert.ok(middle.length > 5000, 'the picture is blank');
  },
  async 'a policy that blocks it is named'() {
    const tab = await page.browser().newPage();
    for (const transport of ['websocket', 'hls']) {
      const under = (policy) => open(`<meta http-equiv="Content-Security-Policy" content="default-src 'self' ${hls} ${policy}">${player(`transports=${transport}`)}`, tab);
      await under('');
      await tab.waitForFunction(() => document.querySelector('weft-player').message.includes('Content-Security-Policy'), { polling: 50 });
      await under(`${hls.replace('http', 'ws')}; media-src blob:`);
      await tab.waitForFunction(() => document.querySelector('weft-player').state === 'playing', { polling: 50 });
    }
  },
});
