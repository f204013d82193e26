// @ts-check
// WebRTC for `<weft-player>`. The player decides what follows a failure, so the reader makes only one attempt.

TRANSPORTS.set('webrtc', ({ video, signal, url, headers, leaveOut, keepFrame }) => new Promise((_, fail) => {
  if (!window.RTCPeerConnection) throw Trouble.of('incapable');
  const reader = new WeftReader({
    url: url('whep').href,
    headers,
    element: video,
    onLeftOut: leaveOut,
    onTracks(stream) {
      keepFrame();
      video.srcObject = stream;
    },
    onState(state, words, trouble) {
      if (state === 'waiting' || state === 'failed') fail(trouble);
    },
  });
  signal.addEventListener('abort', () => reader.close());
}));
