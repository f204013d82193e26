// Reads the clock that `tests/tests/system/recording/pages.rs` draws into its video.

/** Runs in the page. Defines a function that reads the date in a frame that covers these columns of an image. */
export function defineClockIn() {
  window.clockIn = (image, left, width) => {
    const context = new OffscreenCanvas(160, 120).getContext('2d', { willReadFrequently: true });
    context.drawImage(image, left, 0, width, image.videoHeight || image.height, 0, 0, 160, 120);
    const { data } = context.getImageData(0, 5, 160, 1);
    let tenths = 0;
    for (let bit = 0; bit < 16; bit += 1) if (data[(bit * 10 + 5) * 4] > 128) tenths += 2 ** bit;
    const period = 2 ** 16 * 100;
    const latest = performance.timeOrigin + performance.now() + 60000;
    return tenths * 100 + Math.floor((latest - tenths * 100) / period) * period;
  };
}
