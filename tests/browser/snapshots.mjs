// Looks at the console's wall of thumbnails, and at the poster of each player page. It prints `all done` if nothing fails.
//
//     node snapshots.mjs FOLDER_FOR_SCREENSHOTS CONSOLE_URL PLAYER_URL...

import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { openPage } from './chromium.mjs';

const [folder, api, ...players] = process.argv.slice(2);
mkdirSync(folder, { recursive: true });
const page = await openPage({ width: 1280, height: 800 }, `${folder}/wall.png`);
page.setDefaultTimeout(60000);
const [errors, requested] = [[], new Set()];
page.on('pageerror', (error) => errors.push(error.message));
page.on('console', (message) => /Content Security Policy/.test(message.text()) && errors.push(message.text()));
page.on('request', (request) => request.url().includes('/cluster/snapshot/') && requested.add(request.url().match(/snapshot\/([^?]*)/)[1]));

const until = (condition, ...values) => page.waitForFunction(condition, { polling: 50 }, ...values);
const hasThumbnail = (path) => until((path) => document.querySelector(`[data-key="${path}"] img`)?.naturalWidth === 320, path);

async function wall() {
  await page.goto(`${api}/console/#paths`);
  await hasThumbnail('cam');
  await page.screenshot({ path: `${folder}/wall.png` });
  assert.deepEqual([...requested], ['cam'], 'only live video on the screen is requested');
  await page.$eval('[data-key=yard]', (tile) => tile.scrollIntoView());
  await hasThumbnail('yard');
  await page.setViewport({ width: 360, height: 800 });
  assert(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), 'the page is wider than a phone');
  await page.select('select', 'inbound');
  await until(() => [...document.querySelectorAll('.tile')].slice(0, 3).some((tile) => tile.dataset.key === 'yard'));
}

/** The viewer logs in with the form, so the first request for the poster is refused. */
async function poster(player) {
  await page.goto(`${player}/cam/?autoplay=false`);
  await page.waitForSelector('#login', { visible: true });
  await page.type('#user', 'viewer');
  await page.type('#pass', 'secret\n');
  await until(() => document.querySelector('weft-player').video.poster && document.body.dataset.view === 'picture');
  const width = await page.$eval('weft-player', async ({ video }) => {
    const image = Object.assign(new Image(), { src: video.poster });
    await image.decode();
    return image.naturalWidth;
  });
  assert.equal(width, 320);
  await page.screenshot({ path: `${folder}/poster-${players.indexOf(player)}.png` });
  await page.$eval('#start', (button) => button.click());
  await until(() => !document.querySelector('weft-player').video.poster);
}

try {
  await wall();
  for (const player of players) await poster(player);
  assert.deepEqual(errors, []);
  console.log('all done');
} catch (error) {
  console.error(page.url(), error, await page.evaluate(() => document.body.innerText));
} finally {
  process.kill(process.pid, 'SIGTERM');
}
