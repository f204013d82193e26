// @ts-check
// Runs popular embeddable players side by side in headless Chromium, and prints their state four times per second as
// JSON lines.
//
//     node players.mjs PLAYER=URL … SCREENSHOT    until it is killed; the players are those of `players-page.js`
//
// A name such as `hls-js@1.4` selects an older version, which `package.json` installs as `hls.js-1.4`.
// SIGUSR1 takes a screenshot. SIGUSR2 opens the players, replacing any open ones; `opened` counts these restarts.

import { createReadStream } from 'node:fs';
import { createServer } from 'node:http';
import { ends, openPage } from './chromium.mjs';

const screenshot = process.argv.at(-1) ?? '';
const players = process.argv.slice(2, -1).map((one) => {
  const at = one.indexOf('=');
  return { name: one.slice(0, at), url: one.slice(at + 1) };
});

/** Each library's package, script and global variable, by the start of its players' names. */
const LIBRARIES = {
  'hls-js': ['hls.js', 'hls.min.js', 'Hls'],
  shaka: ['shaka-player', 'shaka-player.compiled.js', 'shaka'],
  'video-js': ['video.js', 'video.min.js', 'videojs'],
  'flv-js': ['flv.js', 'flv.min.js', 'flvjs'],
  'mpegts-js': ['mpegts.js', 'mpegts.js', 'mpegts'],
};

/** The page's scripts, by URL path. @type {Record<string, string>} */
const files = { '/freezes.js': 'freezes.js', '/page.js': 'players-page.js' };
let scripts = '<script src="/freezes.js"></script><script>window.libraries = {}</script>';
for (const { name } of players) {
  const library = Object.entries(LIBRARIES).find(([start]) => name.startsWith(start));
  if (!library) continue;
  const [folder, file, variable] = library[1];
  const version = name.split('@')[1];
  files[`/${name}.js`] = `node_modules/${folder}${version ? `-${version}` : ''}/dist/${file}`;
  // The next version overwrites the variable.
  scripts += `<script src="/${name}.js"></script><script>libraries['${name}'] = ${variable}</script>`;
}
scripts += '<script src="/page.js"></script>';

// Serve the page from a separate origin, as a site that embeds a player would.
const site = createServer((request, response) => {
  const file = files[request.url ?? ''];
  response.setHeader('Content-Type', file ? 'text/javascript' : 'text/html');
  if (file) createReadStream(new URL(file, import.meta.url)).pipe(response);
  // A player that requests a wrong URL must get an error for it.
  else if (request.url !== '/') response.writeHead(404).end();
  else response.end(`<!doctype html><meta charset="utf-8"><title>Players</title>${scripts}`);
});
await new Promise((done) => site.listen(0, '127.0.0.1', () => done(undefined)));
const { port } = /** @type {import('node:net').AddressInfo} */ (site.address());

const page = await openPage({ width: 340, height: 200 }, screenshot);
await page.goto(`http://127.0.0.1:${port}/`);

process.on('SIGUSR2', () => page.evaluate((all) => /** @type {any} */ (window).openPlayers(all), players));

while (!ends) {
  const state = await page.evaluate(() => /** @type {any} */ (window).playersState()).catch((error) => {
    if (!ends) throw error;
  });
  if (state) console.log(JSON.stringify(state));
  await new Promise((done) => setTimeout(done, 250));
}
