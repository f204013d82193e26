// A virtual sound device for one browser, which notes when the test signal's clicks come out of it. It needs PulseAudio.

import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const RATE = 16000;

/** Starts the device, with its files in `folder`. Returns the browser's environment, the dates of the clicks, and a way to stop. */
export async function startSoundDevice(folder) {
  const socket = join(folder, 'pulse');
  const env = { ...process.env, PULSE_SERVER: `unix:${socket}`, PULSE_RUNTIME_PATH: folder, PULSE_STATE_PATH: folder };
  const modules = ['module-null-sink rate=48000', `module-native-protocol-unix auth-anonymous=1 socket=${socket}`];
  const server = spawn('pulseaudio', ['-n', '--exit-idle-time=-1', ...modules.flatMap((one) => ['-L', one])], { env, stdio: 'ignore' });
  while (!existsSync(socket)) await new Promise((done) => setTimeout(done, 20));
  const recorder = spawn('parec', ['-d', 'null.monitor', '--latency-msec=5', '--format=s16le', `--rate=${RATE}`, '--channels=1'], { env });
  const clicks = [];
  recorder.stdout.on('data', (bytes) => {
    const samples = Array.from({ length: bytes.length >> 1 }, (_, index) => bytes.readInt16LE(2 * index) / 32768);
    const loud = samples.findIndex((sample) => Math.abs(sample) > 0.3);
    const at = Date.now() - ((samples.length - loud) * 1000) / RATE;
    if (loud >= 0 && at - (clicks.at(-1) ?? 0) > 500) clicks.push(at);
  });
  return { env, clicks, stop: () => [recorder, server].forEach((child) => child.kill()) };
}
