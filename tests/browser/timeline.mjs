// Uses the timeline of the HLS page and of the console, and compares it with the clock that the test drew into the video.
//
//     node timeline.mjs PAGE_URL CONSOLE_URL START FAILOVER FOLDER_FOR_DOWNLOADS FOLDER_FOR_SCREENSHOTS
//
// START and FAILOVER are milliseconds of Unix time. Nothing is recorded from 200 s to 260 s after START.

import assert from 'node:assert/strict';
import { mkdirSync, readdirSync } from 'node:fs';
import { openPage } from './chromium.mjs';
import { defineClockIn } from './clock.mjs';
import { behindProxy } from './proxy.mjs';

const [pageUrl, consoleUrl, , , downloads, folder] = process.argv.slice(2);
const [start, failover] = process.argv.slice(4, 6).map(Number);
const DESKTOP = { width: 1280, height: 800 };
/** Not UTC, nor a whole hour from it. */
const ZONE = { name: 'Asia/Kolkata', offset: 5.5 * 3600000 };
mkdirSync(folder, { recursive: true });
const page = await openPage(DESKTOP, `${folder}/timeline.png`);
page.setDefaultTimeout(40000);
await page.emulateTimezone(ZONE.name);
await (await page.createCDPSession()).send('Browser.setDownloadBehavior', { behavior: 'allow', downloadPath: downloads });
const [errors, requests] = [[], []];
page.on('pageerror', (error) => errors.push(error.message));
page.on('console', (message) => /Content Security Policy/.test(message.text()) && errors.push(message.text()));
page.on('request', (request) => request.url().includes('playback/') && requests.push(new URL(request.url())));

await page.evaluateOnNewDocument(defineClockIn);
await page.evaluateOnNewDocument(() => {
  /** Returns the dates in the picture and on the timeline, or null while there is no frame. */
  window.clocks = () => {
    const video = document.querySelector('weft-player')?.video;
    const shown = Date.parse(document.querySelector('.tl time')?.dateTime);
    if (!video || video.readyState < 2 || video.seeking || !shown) return null;
    return { picture: window.clockIn(video, 0, video.videoWidth), shown };
  };
  // Times each seek from the input to the first frame that is presented.
  window.seeks = [];
  addEventListener('pointerup', ({ target, timeStamp }) => target.closest('.tl-slider') && setTimeout(() => {
    document.querySelector('weft-player[data-recording]')?.video?.requestVideoFrameCallback((now) => window.seeks.push(Math.round(now - timeStamp)));
  }), { capture: true });
});

const until = async (condition, ...values) => (await page.waitForFunction(condition, { polling: 50 }, ...values)).jsonValue();
const sees = (selector) => page.waitForSelector(selector, { visible: true });
const shot = (name) => page.screenshot({ path: `${folder}/timeline-${name}.png` });
const slider = (name) => page.$eval('.tl-slider', (one, name) => one.getAttribute(`aria-value${name}`), name);
const local = (date) => new Date(date + ZONE.offset).toISOString().slice(0, 19);
const differences = [];

/** Waits for a frame of an interval, and asserts that the timeline agrees with it within a second. */
async function shows(from, to) {
  const { picture, shown } = await until((from, to) => {
    const clocks = window.clocks();
    return clocks && clocks.picture >= from && clocks.picture <= to && clocks;
  }, from, to);
  differences.push(shown - picture);
  assert.ok(Math.abs(shown - picture) <= 1000, `the timeline is ${shown - picture} ms from the picture`);
}

const plays = (date) => shows(date - 2000, date + 15000);

/** The point of a date on the ruler. */
async function point(date) {
  const [min, max] = await Promise.all(['min', 'max'].map(slider));
  const { x, y, width, height } = await (await sees('.tl-slider')).boundingBox();
  return [x + (width * (date / 1000 - min)) / (max - min), y + height * 0.7];
}

/** The range of a focused slider is not updated. An old one still reaches into the future, so it is removed first. */
async function updateRange() {
  await page.$eval('.tl-slider', (one) => {
    one.blur();
    one.removeAttribute('aria-valuemax');
  });
  await until(() => document.querySelector('.tl-slider').getAttribute('aria-valuemax') * 1000 > Date.now());
}

async function click(date) {
  await updateRange();
  await page.mouse.click(...await point(date));
  await plays(date);
}

const fill = (selector, date) => page.$eval(selector, (input, value) => {
  input.value = value;
  input.dispatchEvent(new Event('input'));
}, local(date));

async function jump(date) {
  await page.click('.tl-date');
  await fill('.tl-jump input', date);
  await page.keyboard.press('Enter');
}

async function logIn(user) {
  await (await sees('#user')).type(user);
  await page.type('#pass', 'secret\n');
}

async function isLive() {
  await until(() => document.body.dataset.cause === '');
  await shows(Date.now(), Infinity);
  assert.equal(await slider('text'), 'Live');
}

// A viewer who may only read gets the page without a timeline, and is not asked again.
await page.goto(pageUrl);
const asked = page.waitForResponse((response) => response.url().includes('/list') && 'authorization' in response.request().headers());
await logIn('reader');
assert.equal((await asked).status(), 204);
await until(() => document.body.dataset.cause === '');
assert.ok(await page.$('.tl[hidden]') && await page.$('#login[hidden]'));
for (const query of ['timeline=false', 'controls=false']) {
  await page.goto(`${pageUrl}?${query}`);
  assert.equal(await page.$('.tl'), null, query);
}

await page.goto(await behindProxy(pageUrl));
await logIn('viewer');
await isLive();
await until(() => document.querySelectorAll('.tl-band i').length >= 3);
await shot('live');
await click(Date.now() - 600000);
await shot('past');
for (const seconds of [500, 100, 400, 300]) await click(start + seconds * 1000);
console.log(`first picture after a seek: ${await page.evaluate(() => window.seeks)} ms`);

// Playback continues through a failover and a long gap, and seeks cross them in both directions.
await jump(failover - 3000);
await shows(failover - 4000, failover);
await shows(failover + 3000, failover + 30000);
await page.keyboard.press(' ');
// A seek to the last five seconds would go live.
await until((date) => Date.now() > date, failover + 14000);
await jump(failover + 6000);
await shows(failover + 4000, failover + 7000);
await page.keyboard.press('ArrowLeft');
await shows(failover - 12000, failover);
await page.keyboard.press('ArrowRight');
await shows(failover, failover + 30000);
await page.keyboard.press(' ');
await jump(start + 198000);
await shows(start + 197000, start + 200000);
await shows(start + 260000, start + 270000);

// It also continues into the next playlist, with the same media source.
await jump(start + 400000);
await plays(start + 400000);
const source = await page.$eval('weft-player', ({ video }) => Object.assign(video, { playbackRate: 12 }).src);
await until((date) => window.clocks()?.picture > date, start + 463000);
assert.equal(await page.$eval('weft-player', ({ video }) => Object.assign(video, { playbackRate: 1 }).src), source);
await plays(await until(() => window.clocks()?.picture) + 2500);

await page.click('.tl-save');
await fill('.tl-clip label:nth-child(1) input', start + 191000);
await fill('.tl-clip label:nth-child(2) input', start + 270000);
await (await sees('.tl-handle')).press('ArrowLeft');
// The page learns about the file from a HEAD request. Its response names a missing node here.
await page.evaluate(() => {
  const { fetch } = window;
  window.fetch = async (url, options) => {
    const response = await fetch(url, options);
    if (options?.method !== 'HEAD') return response;
    window.fetch = fetch;
    return new Response(null, { headers: [...response.headers, ['weft-missing-nodes', 'b']] });
  };
});
await page.click('.tl-clip button');
await until(() => document.querySelector('.tl-clip').textContent.includes('It skips one gap. Footage may be missing from it: no answer from node b.'));
await shot('clip');
await page.click('.tl-live');
await isLive();

await page.setViewport({ width: 390, height: 780, deviceScaleFactor: 2, isMobile: true, hasTouch: true });
await isLive();
const [from, to] = [await point(start + 500000), await point(start + 100000)];
await page.touchscreen.touchStart(...from);
await page.touchscreen.touchMove(...to);
await shows(start + 90000, start + 115000);
await page.touchscreen.touchEnd();
await page.tap('.tl-longer');
await page.tap('.tl-save');
await shot('phone');
assert.deepEqual(await page.$$eval('.tl button', (all) => all.filter((one) => {
  const { width, height, right } = one.getBoundingClientRect();
  return one.checkVisibility() && (width < 44 || height < 44 || right > innerWidth);
}).map((one) => one.className)), []);
await (await sees('.tl-slider')).press('End');
await isLive();

await page.setViewport(DESKTOP);
await page.goto(`${consoleUrl}#path?path=cam`);
await (await sees('.account')).click();
await (await sees('[name=user]')).type('viewer');
await page.type('[name=secret]', 'secret\n');
await (await sees('.tl')).scrollIntoView();
await click(start + 100000);
// The console redraws each second, which must not disturb the video.
await shows(start + 103000, start + 130000);
await shot('console');
assert.ok(await page.$eval('.tl', (one) => one.getBoundingClientRect().bottom <= innerHeight && scrollY === 0), 'the timeline is on the first screen');

// At the highest speed only keyframes are loaded, and the gap is crossed.
await page.select('.tl-rate', '16');
const began = await until(() => window.clocks()?.picture && { ...window.clocks(), at: performance.now() });
const ended = await until((date) => window.clocks()?.picture > date && { ...window.clocks(), at: performance.now() }, start + 420000);
console.log(`speed at 16 times: ${(ended.picture - began.picture - 60000) / (ended.at - began.at)}`);
assert.ok(requests.some(({ pathname }) => pathname.endsWith('/keyframes.mp4')));
await page.select('.tl-rate', '1');

// The camera's audio has stopped after 500 s.
await page.select('.tl-rate', '4');
await click(start + 485000);
await until((date) => window.clocks()?.picture > date, start + 530000);
await page.select('.tl-rate', '1');

// The preview shows the frame under the pointer.
await updateRange();
await page.mouse.move(...await point(start + 150000));
await sees('.tl-tip canvas');
// It has a frame for every 6 s of this view, which may be a keyframe from a second before.
await until((date) => Math.abs(window.clockIn(document.querySelector('.tl-tip canvas'), 24, 144) - date) < 10000, start + 150000);
await shot('preview');

// The address is a link to the moment, and another camera opens at the same time.
await page.goto(`${consoleUrl}#path?path=cam&at=${new Date(start + 50000).toISOString()}`);
await plays(start + 50000);
await page.select('[aria-label=Camera]', 'other');
await until(() => document.querySelector('h1').textContent === 'other');
assert.ok(Math.abs(Date.parse(new URLSearchParams(page.url().split('?')[1]).get('at')) - (start + 55000)) < 15000);
await page.goBack();
await plays(start + 55000);

await page.click('.tl-save');
await page.click('.tl-secondary');
await until(() => /Protected from deletion: [1-9]/.test(document.querySelector('.tl-clip .tl-status').textContent));

// The test has started an event just before the failover.
await sees('.tl-events i');
await page.click('.tl-next');
await shows(failover - 4000, failover + 10000);
await page.click('.tl-live');
await sees('weft-player:not([data-recording])');

// A link also works in a browser whose clock is an hour behind.
await page.evaluateOnNewDocument(() => { Date.now = () => Math.round(performance.timeOrigin + performance.now()) - 3600000; });
await page.goto(`${consoleUrl}#path?path=cam&at=${new Date(start + 100000).toISOString()}`);
await page.reload();
await plays(start + 100000);

for (const { pathname, searchParams } of requests) {
  if (pathname.endsWith('/list')) assert.ok(searchParams.has('start') && searchParams.has('end'));
  if (searchParams.get('format') === 'hls') assert.equal(searchParams.get('duration'), '60');
}
assert.deepEqual(readdirSync(downloads), [`media-cam_${local(start + 190000).replaceAll(':', '-')}.mp4`]);
assert.deepEqual(errors, []);
console.log(`timeline minus picture: ${differences} ms\ndone: all`);
process.kill(process.pid, 'SIGTERM');
