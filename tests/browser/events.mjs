// Starts events on `cam`, which is live and records only those, and looks at them in the console.
//
//     node events.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS

import assert from 'node:assert/strict';
import { openConsole } from './steps.mjs';

const [url, folder] = process.argv.slice(2);
const { page, until, sees, shots, run, go } = await openConsole(folder, 'events');

/** The stills that the page has requested. @type {URLSearchParams[]} */
const stills = [];
page.on('request', (/** @type {{ url(): string }} */ request) => {
  if (request.url().includes('playback/snapshot.jpg')) stills.push(new URL(request.url()).searchParams);
});

/** Returns the event's date. @param {string} label */
async function startEvent(label) {
  const date = new Date().toISOString();
  const body = JSON.stringify({ label, date });
  const response = await fetch(new URL('../v3/recordings/events/start/cam?after=5', url), { method: 'POST', body });
  assert.equal(response.status, 200);
  return Date.parse(date);
}

await run({
  async 'the first event appears on the open page'() {
    await page.goto(`${url}#path?path=cam`);
    await sees('weft-player');
    await startEvent('person');
    await sees('.tl-events i');
  },
  async 'a new event has its own picture'() {
    await go('recordings?camera=cam');
    await sees('.of-events a', 'person');
    const date = await startEvent('<b>car</b>');
    await sees('.of-events a', '<b>car</b>');
    await until(() => document.querySelectorAll('.of-events img').length === 2);
    assert(stills.some((query) => query.has('exact') && Date.parse(query.get('start') ?? '') === date));
    await shots('all');
  },
  async 'a label filters them'() {
    await page.select('select[aria-label=Label]', '<b>car</b>');
    await until(() => document.querySelectorAll('.of-events a').length === 1);
    await sees('.of-events a', '<b>car</b>');
  },
});
