// A node that pulls cameras, for the scripts that are run by hand. It uses the default ports, so it needs a network namespace.

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { networkInterfaces, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

export const CONSOLE = 'http://127.0.0.1:9997/console/';

/** Starts `count` cameras, of which the first is recorded. The user is `owner`, with the password `secret`. */
export async function startInstallation(binary, count) {
  assert.deepEqual(Object.keys(networkInterfaces()), [], 'run this with `unshare --net`');
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  const cwd = mkdtempSync(join(tmpdir(), 'weft-installation-'));
  const start = (program, ...more) => {
    const child = spawn(program, more, { cwd, stdio: 'ignore' });
    process.prependListener('exit', () => child.kill('SIGKILL'));
    return child;
  };
  const startWeft = (name, keys) => {
    writeFileSync(join(cwd, `${name}.yml`), JSON.stringify({ dataDir: name, ...keys }));
    return start(resolve(binary), `${name}.yml`);
  };
  process.setMaxListeners(0).on('exit', () => rmSync(cwd, { recursive: true, force: true, maxRetries: 3 }));

  execFileSync('ffmpeg', '-v error -f lavfi -i testsrc2=size=160x90:rate=5:duration=60 -c:v libx264 -tune zerolatency -g 5 clip.mp4'.split(' '), { cwd });
  const runOnInit = 'ffmpeg -v error -re -stream_loop -1 -i clip.mp4 -c copy -f rtsp -rtsp_transport tcp rtsp://127.0.0.1:7000/cam';
  const off = Object.fromEntries(['api', 'rtmp', 'hls', 'webrtc', 'srt'].map((key) => [key, false]));
  startWeft('camera', { ...off, rtspAddress: ':7000', rtspTransports: ['tcp'], paths: { cam: { runOnInit, runOnInitRestart: true } } });

  /** The numbers of the cameras that send nothing. */
  const broken = new Set();
  const paths = {};
  for (let number = 1; number <= count; number += 1) {
    paths[`cam${number}`] = { source: `rtsp://127.0.0.1:${7000 + number}/cam`, rtspTransport: 'tcp', record: number === 1 };
    createServer((client) => {
      const camera = connect(7000, '127.0.0.1').on('data', (bytes) => broken.has(number) || client.write(bytes));
      client.pipe(camera);
      for (const [one, other] of [[client, camera], [camera, client]]) one.on('error', () => {}).on('close', () => other.destroy());
    }).listen(7000 + number, '127.0.0.1');
  }
  const authInternalUsers = [{ user: 'owner', pass: 'secret', permissions: ['api', 'read', 'playback'].map((action) => ({ action })) }];
  const startNode = () => startWeft('node', { playback: true, webrtcAdditionalHosts: ['127.0.0.1'], authInternalUsers, paths });
  let node = startNode();
  while (!await fetch(CONSOLE).then(({ ok }) => ok, () => false)) await new Promise((done) => { setTimeout(done, 200); });
  return { broken, start, killNode: () => node.kill('SIGKILL'), startNode: () => { node = startNode(); } };
}
