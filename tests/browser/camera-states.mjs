// Checks what the console says about cameras, encoders and forwards, and that its forms do what they say.
//
//     node camera-states.mjs CONSOLE_URL FOLDER_FOR_SCREENSHOTS CAMERA_URL RECORDER_ADDRESS HLS_PORT_URL FFMPEG
//
// The camera needs the login `cam:right`, and its server takes any publisher. The recorder has no speaker.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openAsOwner } from './owner-console.mjs';

const [url, folder, camera, recorder, hls, ffmpeg] = process.argv.slice(2);
const owner = await openAsOwner(url, folder, 'states');
const { page, until, sees, lacks, go, shots, press, fill, confirm, finishCamera, run } = owner;
const { api, visit, loseNextResponse, closeDialog, openCamera, revision } = owner;
const source = (password = 'right') => camera.replace('://', `://cam:${password}@`);
const add = (paths) => api('POST /v3/config/paths/batch', { add: paths });
const copyables = () => page.$$eval('.copyable input', (all) => all.map((input) => input.value));

function publish(...output) {
  const input = '-v error -re -f lavfi -i testsrc2=size=160x90:rate=10 -c:v libx264 -preset ultrafast -g 10 -t 60';
  const encoder = spawn(ffmpeg, [...input.split(' '), ...output], { stdio: 'ignore' });
  process.prependOnceListener('exit', () => encoder.kill('SIGKILL'));
  return { ended: once(encoder, 'exit'), stop: () => encoder.kill('SIGKILL') };
}

async function startAdding(fields) {
  await go('paths');
  await press('button', 'Add camera');
  await fill(fields);
}

await run({
  async 'a disabled camera says so everywhere'() {
    await add({ till: { source: source(), title: 'Till', disabled: true } });
    await go('wall');
    await sees('[data-key=till] .trouble', 'Disabled');
    await go('paths');
    await sees('[data-key=till] .badge', 'disabled');
    await openCamera('till', 'Till');
    await sees('.title .badge', 'disabled');
    await shots('disabled');
    // The password has a bare percent sign.
    const viewer = await visit(`${hls.replace('://', '://guard:100%@')}/till/`);
    await viewer.says('This stream is disabled');
    assert.equal(await viewer.title(), 'Till');
    await viewer.close();
  },
  async 'the sub stream of a disabled camera is no camera'() {
    const sub = { source: source(), sourceOnDemand: true, disabled: true };
    await add({
      gate: { source: source(), renditions: [{ name: 'sub', path: 'gate-sub' }], disabled: true },
      'gate-sub': sub,
    });
    await go('wall');
    await sees('.cell[data-key=gate]');
    assert.equal(await page.$('[data-key=gate-sub]'), null);
  },
  async 'each state is the same in the list and on the page'() {
    await add({
      live: { source: source() },
      failing: { source: source('wrong') },
      waiting: {},
      idle: { source: source(), sourceOnDemand: true },
    });
    await go('paths');
    for (const state of ['live', 'failing', 'waiting', 'idle']) await sees(`[data-key=${state}] .badge`, state);
    await shots('list');
    for (const state of ['live', 'failing', 'waiting']) {
      await openCamera(state);
      await sees('.title .badge', state);
    }
    await go('wall');
    await sees('[data-key=waiting] .trouble', 'Waiting for its encoder');
    await shots('wall');
  },
  async 'an encoder gets URLs that work, until its key is replaced'() {
    await add({ stage: {} });
    await openCamera('stage');
    await press('button', 'Stream key');
    await press('dialog .primary', 'Make key');
    await sees('.copyable', 'SRT');
    await shots('key');
    const [server, key, rtmp, rtsp, srt] = await copyables();
    await closeDialog();
    const outputs = [
      ['-f', 'flv', '-rtmp_app', 'stage', '-rtmp_playpath', key, server],
      ['-f', 'flv', `${server}/${key}`],
      ['-f', 'rtsp', '-rtsp_transport', 'tcp', rtsp],
      ['-f', 'mpegts', srt],
    ];
    const publisher = async () => (await api('GET /v3/paths/get/stage')).source?.id;
    for (const output of outputs) {
      const before = await publisher();
      const encoder = publish(...output);
      while ([before, undefined].includes(await publisher())) await new Promise((done) => setTimeout(done, 100));
      encoder.stop();
    }
    const encoder = publish('-f', 'flv', rtmp);
    while ((await api('GET /v3/paths/get/stage')).source?.type !== 'rtmpConn') await sees('h1');
    await sees('.title .badge', 'live');
    await press('button', 'Stream key');
    await press('dialog .primary', 'Replace key');
    await sees('.copyable');
    assert.notEqual((await encoder.ended)[0], 0);
    await go('links');
    await sees('tbody tr:only-child', 'Never');
  },
  async 'a key that somebody has just made is not replaced unasked'() {
    await add({ hall: {} });
    await openCamera('hall');
    await press('button', 'Stream key');
    await sees('dialog .primary', 'Make key');
    const { id } = await api('POST /v3/links/stream-key/hall');
    await press('dialog .primary', 'Make key');
    await sees('dialog .primary', 'Replace key');
    await closeDialog();
    await api(`DELETE /v3/links/delete/${id}`);
  },
  async 'a camera that takes no encoder gets no key'() {
    await add({ pulled: { source: source() } });
    const request = { method: 'POST', headers: { Authorization: 'Bearer owner:secret' } };
    assert.equal((await fetch(new URL('../v3/links/stream-key/pulled', url), request)).status, 400);
  },
  async 'a name under a disabled pattern is disabled'() {
    await add({ '~^off': { disabled: true } });
    await openCamera('off1');
    await sees('.title .badge', 'disabled');
  },
  async 'a login without an address is not dropped'() {
    await startAdding({ user: 'obs', password: 'secret\n' });
    await sees('dialog [role=alert]', 'stream key');
    await closeDialog();
  },
  async 'a page shows which forward works'() {
    const works = camera.replace(/cam$/, 'copy');
    await add({ show: { source: source(), forward: [{ dest: works }, { dest: 'rtmp://127.0.0.1:1/refused' }] } });
    await openCamera('show');
    await sees('[data-key=Forwards] tr:first-child .badge', 'live');
    await sees('[data-key=Forwards] tr:last-child .badge', 'failing');
    await (await sees('[data-key=Forwards]')).scrollIntoView();
    await shots('forwards');
    await press('button', 'Forwards');
    await fill({ dest: 'example.com/live\n' });
    await sees('dialog [role=alert]', 'needs its protocol');
    await closeDialog();
  },
  async 'a second recorder gets paths of its own'() {
    for (const path of ['camera/8', 'camera-2/8']) {
      await startAdding({ address: recorder, user: 'admin', password: 'p@ss&w0rd\n' });
      await sees('dialog p', 'It has 8 channels');
      await press('dialog .primary', 'Next');
      await press('[value=never]', '', 'Space');
      await fill({ title: `${path === 'camera/8' ? '一楼' : '二楼'}\n` });
      await lacks('dialog');
      await api(`GET /v3/config/paths/get/${path}`);
    }
    await sees('[data-key="camera/1"] .badge', 'live');
    while ((await api('GET /v3/cameras/controls/camera/1')).talk) await sees('h1');
    const channels = ['camera', 'camera-2'].flatMap((name) => [1, 2, 3, 4, 5, 6, 7, 8].map((at) => `${name}/${at}`));
    await api('POST /v3/config/paths/batch', { delete: channels });
  },
  async 'a password in the address can be corrected'() {
    await startAdding({ address: `${source('wrong')}\n` });
    await sees('dialog strong', 'cannot be read');
    await press('dialog button', 'Back');
    await fill({ password: 'right\n' });
    await sees('dialog strong', 'The camera works');
    await closeDialog();
  },
  async 'a camera is added once, even if playback cannot start'() {
    const before = await revision();
    await startAdding({ address: `${source()}\n` });
    await finishCamera('Porch');
    await sees('#toast', 'Added Porch. But playback could not be turned on.');
    await lacks('dialog');
    assert.equal((await api('GET /v3/config/pathdefaults/get')).recordWhenFull, 'deleteOldest');
    const history = await api('GET /cluster/config/history');
    assert.equal(history.filter((one) => one.revision > before).length, 1);
  },
  async 'a form whose response is lost is not carried out twice'() {
    await startAdding({ address: `${source()}\n` });
    await loseNextResponse();
    await finishCamera('Cellar');
    await sees('dialog [role=alert]', 'not responding');
    await press('dialog .primary', 'Add');
    await sees('h1', 'Cellar');
    assert.equal((await api('GET /v3/config/paths/list?search=cellar')).itemCount, 1);

    await press('button', 'Rename');
    await fill({ title: 'Vault', name: 'vault\n' });
    await sees('dialog .review');
    await loseNextResponse();
    await press('dialog .primary', 'Rename');
    await sees('dialog [role=alert]', 'not responding');
    const renamed = await revision();
    assert.equal((await api('GET /v3/config/paths/get/vault')).title, 'Vault');
    await confirm('Rename');
    assert.equal(await revision(), renamed);
  },
  async 'a double click opens one dialog, which Back closes'() {
    await go('wall');
    await go('paths');
    await (await sees('button', 'Add camera')).evaluate((button) => [button.click(), button.click()]);
    await sees('dialog');
    await page.waitForNetworkIdle({ concurrency: 2, idleTime: 200 });
    assert.equal((await page.$$('dialog')).length, 1);
    await page.goBack();
    await lacks('dialog');
  },
  async 'the wall has no page past its last'() {
    await add({ first: {}, second: {} });
    await go('wall?paths=first,second&tiles=1&page=9');
    await until(() => location.hash.includes('page=1'));
    await sees('.title', '2–2 of 2');
  },
});
