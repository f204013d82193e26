// Checks that the player fires each accepted message once, while the encoder of `cam` reconnects and while `cam` gains a name.
//
//     node data-reconnects.mjs HLS_PORT_URL API_URL FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { serveOwnSite } from './own-site.mjs';
import { openConsole } from './steps.mjs';

const [hls, api, folder] = process.argv.slice(2);
const { page, until, plays, run } = await openConsole(folder, 'data-reconnects');
const open = await serveOwnSite(page);

const TRANSPORTS = ['hls', 'websocket', 'webrtc'];

/** Milliseconds between two posts. */
const POST_INTERVAL = 50;

/** The numbers of the posts that got 204. */
const accepted = [];
let posted = 0;

async function postUntilAccepted(count) {
  const goal = accepted.length + count;
  while (accepted.length < goal) {
    posted += 1;
    const { status } = await fetch(`${hls}/cam/data.json`, {
      method: 'POST',
      body: JSON.stringify({ name: 'boxes', data: posted }),
      headers: { Authorization: 'Bearer detector:secret' },
    });
    if (status === 204) accepted.push(posted);
    await sleep(POST_INTERVAL);
  }
}

async function expectAccepted() {
  await until((last) => Object.values(window.fired).every((numbers) => numbers.includes(last)), accepted.at(-1));
  const fired = await page.evaluate(() => window.fired);
  const inOrder = (numbers) => numbers.toSorted((a, b) => a - b);
  for (const transport of TRANSPORTS) assert.deepEqual(inOrder(fired[transport]), accepted, transport);
}

async function setNames(data) {
  const response = await fetch(`${api}/v3/config/paths/patch/cam`, { method: 'PATCH', body: JSON.stringify({ data }) });
  assert.equal(response.status, 200);
}

async function endEncoder() {
  const { source } = await (await fetch(`${api}/v3/paths/get/cam`)).json();
  const response = await fetch(`${api}/v3/rtspsessions/kick/${source.id}`, { method: 'POST' });
  assert.equal(response.status, 200);
}

await run({
  'a name that is added': async () => {
    await setNames([]);
    const element = (transport) => `<weft-player src="${hls}/cam" transports="${transport}" timed-data></weft-player>`;
    await open(`<script src="${hls}/weft-player.js"></script>${TRANSPORTS.map(element).join('')}`);
    await page.evaluate(() => {
      window.fired = {};
      for (const player of document.querySelectorAll('weft-player')) {
        const numbers = [];
        window.fired[player.getAttribute('transports')] = numbers;
        player.style.width = '300px';
        player.addEventListener('data', ({ detail }) => numbers.push(detail.data));
      }
    });
    await plays(TRANSPORTS.length);
    await setNames(['boxes']);
    await postUntilAccepted(20);
    await expectAccepted();
  },
  reconnects: async () => {
    const posting = postUntilAccepted(300);
    for (const count of [60, 140, 220]) {
      while (accepted.length < count) await sleep(POST_INTERVAL);
      await endEncoder();
    }
    await posting;
    await expectAccepted();
  },
});
