// @ts-check
// Draws the messages named `boxes` over a camera's picture. The manual's page on timed data describes their shape.

/** @import { WeftPlayer } from '../shared.js' */

/** Seconds for which boxes without a duration stay, unless others follow. */
const BOX_SECONDS = 1;

/** The width of the canvas, so that lines and labels look the same at any resolution of the video. */
const WIDTH = 1280;

const LABEL_HEIGHT = 26;
const COLOR = '#3ddc84';

/** Returns a canvas that follows a player, to be laid over it. */
export function boxesOf(/** @type {WeftPlayer} */ player) {
  const canvas = document.createElement('canvas');
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
  canvas.className = 'boxes';
  let [from, until] = [0, 0];
  // Boxes expire by the video's time, so they stay while it is paused and go when it seeks.
  const expire = () => {
    const date = player.frameDate ?? -Infinity;
    if (date < from || date > until) context.clearRect(0, 0, canvas.width, canvas.height);
  };
  player.addEventListener('data', (event) => {
    const { name, data, duration = BOX_SECONDS } = /** @type {CustomEvent} */ (event).detail;
    const { video } = player;
    if (name !== 'boxes' || !Array.isArray(data) || !video.videoWidth) return;
    from = player.frameDate ?? 0;
    until = from + duration * 1000;
    video.addEventListener('timeupdate', expire);
    video.addEventListener('emptied', expire);
    // Setting the size also clears it.
    canvas.width = WIDTH;
    canvas.height = (WIDTH * video.videoHeight) / video.videoWidth;
    for (const box of data) drawBox(context, box ?? {});
  });
  return canvas;
}

/**
 * A canvas ignores coordinates that are not numbers, so a box of another shape draws nothing.
 * @type {(context: CanvasRenderingContext2D, box: { x: number, y: number, width: number, height: number, label?: unknown }) => void}
 */
function drawBox(context, { x, y, width, height, label }) {
  const { canvas } = context;
  const [left, top] = [x * canvas.width, y * canvas.height];
  context.strokeStyle = COLOR;
  context.lineWidth = 3;
  context.strokeRect(left, top, width * canvas.width, height * canvas.height);
  if (typeof label !== 'string' || !label) return;
  const labelTop = Math.max(top - LABEL_HEIGHT, 0);
  context.font = '20px sans-serif';
  context.textBaseline = 'middle';
  context.fillStyle = COLOR;
  context.fillRect(left, labelTop, context.measureText(label).width + 10, LABEL_HEIGHT);
  context.fillStyle = '#000';
  context.fillText(label, left + 5, labelTop + LABEL_HEIGHT / 2);
}
