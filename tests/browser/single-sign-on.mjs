// Logs in to the console through oauth2-proxy and an OpenID provider, both of which it starts.
//
//     node single-sign-on.mjs OAUTH2_PROXY PROXY_URL ISSUER API_URL FOLDER_FOR_SCREENSHOTS
//
// The role `guard` may read `shop/door` and `shop/till` but not `vault`. The role `admin` may do everything.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { startProvider } from './identity-provider.mjs';
import { openConsole } from './steps.mjs';

const TOKEN_SECONDS = 12;

const [program, url, issuer, api, folder] = process.argv.slice(2);
const roles = new Map([
  ['gina', ['guard', 'canteen']],
  ['adam', ['admin']],
]);
const provider = await startProvider({
  issuer,
  redirect: `${url}/oauth2/callback`,
  tokenSeconds: TOKEN_SECONDS,
  roles,
});
let renewals = 0;
provider.on('grant.success', ({ oidc }) => {
  renewals += Number(oidc.params.grant_type === 'refresh_token');
});

// As in the manual, apart from the plain HTTP and the short times.
const proxy = spawn(
  program,
  [
    '--provider=oidc',
    `--oidc-issuer-url=${issuer}`,
    '--client-id=weft',
    '--client-secret=secret',
    '--code-challenge-method=S256',
    `--http-address=${new URL(url).host}`,
    `--redirect-url=${url}/oauth2/callback`,
    `--upstream=${api}`,
    '--email-domain=*',
    `--cookie-secret=${'0123456789abcdef'.repeat(2)}`,
    '--cookie-secure=false',
    '--cookie-refresh=4s',
    '--pass-authorization-header',
    '--skip-provider-button',
    '--request-logging=false',
  ],
  { stdio: ['ignore', 'inherit', 'inherit'] },
);
process.on('exit', () => proxy.kill());
while (
  !(await fetch(`${url}/ping`).then(
    ({ ok }) => ok,
    () => false,
  ))
)
  await sleep(100);

// Another port of the same host is the same site, so the browser sends the proxy's cookie with this page's requests.
const otherSite = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end('<!doctype html>'));
await new Promise((done) => {
  otherSite.listen(0, '127.0.0.1', done);
});

const { page, until, sees, go, shots, plays, run } = await openConsole(folder, 'single-sign-on');
const status = (route) =>
  page.evaluate(
    (route) => fetch(route, { headers: { Accept: '*/*; login=form' } }).then((response) => response.status),
    route,
  );
const json = (route) => page.evaluate((route) => fetch(route).then((response) => response.json()), route);
const tiles = () =>
  page.$$eval('weft-player', (players) => players.map((player) => new URL(player.src, location.href).pathname).sort());

async function logIn(name) {
  await (await sees('input[name=login]')).type(`${name}\n`);
  await page.waitForSelector('.account');
  await sees('.account', `${name}@example.com`);
}

/** Runs in the page for some seconds, and returns the most milliseconds for which its first player has stalled. */
async function longestPause(seconds) {
  const player = document.querySelector('weft-player');
  const end = performance.now() + seconds * 1000;
  let last = { at: performance.now(), position: player.video.currentTime };
  let longest = 0;
  // A pause that has begun by the end counts in full.
  while (last.at < end && longest < seconds * 1000) {
    await new Promise((done) => {
      setTimeout(done, 50);
    });
    const now = { at: performance.now(), position: player.video.currentTime };
    longest = Math.max(longest, now.at - last.at);
    if (player.state === 'playing' && now.position !== last.position) last = now;
  }
  return Math.round(longest);
}

/** Watches until the token that opened the present sessions has expired. A reload of the page fails the step. */
async function outlastToken(players, transport) {
  const before = renewals;
  const pause = await page.evaluate(longestPause, TOKEN_SECONDS + 1);
  console.log(`longest pause over ${transport}: ${pause} ms`);
  assert.ok(pause < TOKEN_SECONDS * 1000);
  await plays(players, transport);
  assert.ok(renewals > before);
}

/** Runs in a page, and returns what it gets of `shop/door` and of the API. */
async function tryEverything(url, name) {
  const media = `${url}/console/media/shop/door`;
  const read = (route) =>
    fetch(route, { credentials: 'include' }).then(
      (response) => response.ok,
      () => false,
    );
  await fetch(`${url}/v3/config/paths/add/${name}`, {
    method: 'POST',
    body: '{}',
    credentials: 'include',
    mode: 'no-cors',
  }).catch(() => {});
  return {
    api: await read(`${url}/v3/paths/list`),
    snapshot: await read(`${media}/snapshot.jpg`),
    image: await Object.assign(new Image(), { src: `${media}/snapshot.jpg?width=64` })
      .decode()
      .then(
        () => true,
        () => false,
      ),
    socket: await new Promise((done) => {
      const socket = new WebSocket(`${media.replace('http', 'ws')}/stream.mp4`, ['weft']);
      socket.onmessage = ({ data }) => {
        done(JSON.parse(data).type !== 'error');
        socket.close();
      };
      socket.onclose = () => done(false);
    }),
  };
}

await run({
  async 'a guard sees her cameras'() {
    await page.goto(`${url}/console/`);
    await logIn('gina');
    await plays(2, 'websocket');
    assert.deepEqual(await tiles(), ['/console/media/shop/door', '/console/media/shop/till']);
    await shots('guard');
  },
  async 'and nothing else'() {
    assert.deepEqual(
      (await json('/v3/viewer/paths')).items.map(({ name }) => name),
      ['shop/door', 'shop/till'],
    );
    assert.equal(await status('/console/media/shop/door/snapshot.jpg'), 200);
    for (const route of [
      '/console/media/vault/snapshot.jpg',
      '/console/media/vault/stream.mp4',
      '/v3/paths/list',
      '/cluster/audit',
    ]) {
      assert.equal(await status(route), 401, route);
    }
  },
  async 'the wall outlasts its token'() {
    await outlastToken(2, 'websocket');
  },
  async 'so does WebRTC'() {
    await go('#path?path=shop/door');
    await plays(1, 'webrtc');
    await outlastToken(1, 'webrtc');
  },
  async 'a role ends with the last token that has it'() {
    await go('#wall');
    await plays(2);
    roles.set('gina', ['canteen']);
    await until(() => !document.querySelector('weft-player'));
    assert.equal(await status('/console/media/shop/door/snapshot.jpg'), 401);
    await sees('.account', 'gina@example.com');
  },
  async 'without renewal the console returns to the provider'() {
    roles.delete('gina');
    const cookies = await page.browser().cookies();
    await page.browser().deleteCookie(...cookies.filter(({ name }) => name.startsWith('_session')));
    await page.waitForSelector('input[name=login]');
    await logIn('adam');
  },
  async 'a page of another origin gains nothing'() {
    assert.deepEqual(await page.evaluate(tryEverything, url, 'own'), {
      api: true,
      snapshot: true,
      image: true,
      socket: true,
    });
    // Without an answer, the browser's dialog for a password would hold the refused requests.
    await page.authenticate({ username: 'nobody', password: 'wrong' });
    await page.goto(`http://127.0.0.1:${otherSite.address().port}/`);
    assert.deepEqual(await page.evaluate(tryEverything, url, 'forged'), {
      api: false,
      snapshot: false,
      image: false,
      socket: false,
    });
    await page.goto(`${url}/console/#audit`);
    assert.deepEqual(
      [await status('/v3/config/paths/get/own'), await status('/v3/config/paths/get/forged')],
      [200, 404],
    );
  },
  async 'the audit trail names them'() {
    await sees('td', 'gina@example.com');
    await shots('audit');
  },
});
