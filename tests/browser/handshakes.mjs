// Reads a path with video and data over WHEP, through a UDP proxy that drops datagrams. The node takes each DTLS role.
//
//     node handshakes.mjs single URL SCREENSHOT    drops each datagram of the handshake in turn
//     node handshakes.mjs tenth URL SCREENSHOT     40 sessions, in which a tenth of all datagrams is dropped

import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { openPage } from './chromium.mjs';

const [losses, url, screenshot] = process.argv.slice(2);
const ROLES = ['active', 'passive'];
const PARALLEL = 4;

const page = await openPage({ width: 320, height: 240 }, screenshot);
await page.goto(new URL('/~health', url).href);
// Without this permission, Chromium offers no address from which loopback can be reached.
await page.evaluate(() => navigator.mediaDevices.getUserMedia({ audio: true }));

/** Forwards datagrams to a port and back, unless `drops` says otherwise. */
async function startProxy(port, drops) {
  const front = createSocket('udp4').bind(0, '127.0.0.1');
  const backs = new Map();
  front.on('message', (datagram, client) => {
    const key = `${client.address}:${client.port}`;
    if (!backs.has(key)) {
      const back = createSocket('udp4');
      back.on('message', (answer) => drops(answer, '<') || front.send(answer, client.port, client.address));
      backs.set(key, back);
    }
    if (!drops(datagram, '>')) backs.get(key).send(datagram, port, '127.0.0.1');
  });
  await once(front, 'listening');
  const close = () => {
    for (const socket of [...backs.values(), front]) socket.close();
  };
  return { port: front.address().port, close };
}

/** Runs in the page. */
async function createSession() {
  const connection = new RTCPeerConnection({ bundlePolicy: 'max-bundle' });
  connection.addTransceiver('video', { direction: 'recvonly' });
  connection.createDataChannel('');
  const session = { connection, hasData: false };
  connection.ondatachannel = ({ channel }) => {
    channel.onmessage = () => {
      session.hasData = true;
    };
  };
  // This offer has no candidates, so the node learns of no way around the proxy.
  session.offer = (await connection.createOffer()).sdp;
  await connection.setLocalDescription({ type: 'offer', sdp: session.offer });
  return session;
}

/** Runs in the page. Returns what is still missing after 30 s. */
async function play(session, sdp) {
  const { connection } = session;
  await connection.setRemoteDescription({ type: 'answer', sdp });
  let missing = '';
  for (const end = performance.now() + 30_000; performance.now() < end;) {
    const hasVideo = [...(await connection.getStats()).values()].some((entry) => entry.framesDecoded > 0);
    missing = hasVideo ? (session.hasData ? '' : 'data') : `video (${connection.connectionState})`;
    if (!missing) break;
    await new Promise((done) => setTimeout(done, 50));
  }
  connection.close();
  return missing;
}

/** Plays once with the browser in this DTLS role, and returns what did not arrive. */
async function attempt(role, drops) {
  const session = await page.evaluateHandle(createSession);
  const offer = (await session.evaluate(({ offer }) => offer)).replaceAll('setup:actpass', `setup:${role}`);
  const response = await fetch(url, { method: 'POST', headers: { 'Content-Type': 'application/sdp' }, body: offer });
  const answer = await response.text();
  assert.equal(response.status, 201, answer);
  assert.ok(!answer.includes(`setup:${role}`), answer);
  const [begun, dtls] = [performance.now(), []];
  const proxy = await startProxy(
    Number(answer.match(/a=candidate:\S+ 1 udp \d+ \S+ (\d+)/i)[1]),
    (datagram, direction) => {
      const isDropped = drops(datagram);
      const time = Math.round(performance.now() - begun);
      if (datagram[0] >= 20 && datagram[0] < 64)
        dtls.push(`${time}${direction}${datagram.length}${isDropped ? '!' : ''}`);
      return isDropped;
    },
  );
  const candidate = `a=candidate:1 1 udp 1 127.0.0.1 ${proxy.port} typ host\r\n`;
  const missing = await session.evaluate(play, answer.replace(/(a=candidate:.*\r\n)+/g, candidate));
  proxy.close();
  await fetch(new URL(response.headers.get('Location'), url), { method: 'DELETE' });
  return missing && `${missing}; times, directions and sizes of DTLS, with ! if dropped: ${dtls.join(' ')}`;
}

/** Drops the datagram of STUN or DTLS with this number. SCTP is inside DTLS. */
function single(number, seen = { count: 0 }) {
  return (datagram) => datagram[0] < 64 && seen.count++ === number;
}

function tenth(seed) {
  let state = seed;
  return () => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return state < 2 ** 32 / 10;
  };
}

const cases = [];
for (const role of ROLES) {
  const seen = { count: 0 };
  assert.equal(await attempt(role, single(-1, seen)), '', `${role} without loss`);
  const count = losses === 'single' ? seen.count : 20;
  for (let number = 0; number < count; number += 1) {
    cases.push({ role, number, drops: losses === 'single' ? single(number) : tenth(cases.length * 7_919_993) });
  }
}
console.log(`${cases.length} sessions`);
const failures = [];
const work = async () => {
  for (let next = cases.shift(); next; next = cases.shift()) {
    const missing = await attempt(next.role, next.drops);
    if (missing) failures.push(`${next.role} ${next.number}: no ${missing}`);
  }
};
await Promise.all(Array.from({ length: PARALLEL }, work));
console.log(failures.length ? failures.join('\n') : 'done: all');
process.kill(process.pid, 'SIGTERM');
