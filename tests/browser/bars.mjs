// Frames that show their number as twelve bars along their top edge, and how a page reads it.

/** The filters of ffmpeg that make the bars. */
export const bars = (width, rate) =>
  `color=size=12x2:rate=${rate},geq=lum='16+219*mod(floor(N/pow(2,X)),2)':cb=128:cr=128,scale=${width}:32:flags=neighbor`;

/** Runs in the page. Defines a function that reads the number of the frame that a video shows. */
export function defineShownNumber() {
  const context = new OffscreenCanvas(96, 1).getContext('2d', { willReadFrequently: true });
  window.shownNumber = (video) => {
    context.drawImage(video, 0, 8, video.videoWidth, 2, 0, 0, 96, 1);
    const { data } = context.getImageData(0, 0, 96, 1);
    let number = 0;
    for (let bit = 0; bit < 12; bit += 1) if (data[(bit * 8 + 4) * 4] > 128) number += 2 ** bit;
    return number;
  };
}
