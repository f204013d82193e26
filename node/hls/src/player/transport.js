// @ts-check
// HLS for `<weft-player>`, which watches the progress and shows the messages itself.

TRANSPORTS.set('hls', async ({ video, signal, url, headers, knownVideo, leaveOut, keepFrame }) => {
  const play = playbackMethod(video);
  if (!play) throw Trouble.of('incapable');
  const ignore = () => {};
  /** @type {PlaybackHost} */
  const host = {
    video,
    // A playlist does not mention video that HLS cannot carry.
    stage: { leaveOut, keepFrame, has: ({ picture }) => !picture && knownVideo.length > 0 && leaveOut(knownVideo), tell: ignore, well: ignore },
    session: { text: '' },
    multivariant: () => url('index.m3u8'),
    headers: () => headers,
    progressed: ignore,
    resume: ignore,
  };
  signal.addEventListener('abort', () => endSession(host));
  window.addEventListener('pagehide', () => endSession(host), { signal });
  await play(host, signal);
});
