// @ts-check
// With the `data-page` attribute, reader.js also runs the page /{path}/. Query parameters: those of controls.js, nodes
// (comma-separated), rendition, user, pass, token.

/** Milliseconds to wait for video after the first audio. */
const VIDEO_WAIT = 1000;

function runPlayerPage() {
  const stage = new PlayerScreen('webrtc');
  const { video, controls } = stage;
  if (!window.RTCPeerConnection) {
    stage.tell(Trouble.of('incapable', { final: true }));
    return;
  }
  const query = new URLSearchParams(location.search);
  /** The stream to display. */
  let next = new MediaStream();
  let timer = 0;

  function show() {
    if (video.srcObject === next) return;
    stage.keepFrame();
    video.srcObject = next;
    if (controls.active) controls.play();
  }

  function settle() {
    stage.has({ picture: next.getVideoTracks().length > 0, sound: next.getAudioTracks().length > 0 });
    show();
  }

  /** Handles a new track. The last frame stays until new video arrives or none is expected. */
  function come(/** @type {MediaStream} */ stream) {
    next = stream;
    clearTimeout(timer);
    if (next.getVideoTracks().length) settle();
    else timer = window.setTimeout(settle, VIDEO_WAIT);
    if (!video.videoWidth) show();
  }

  /** @returns {WeftReader} */
  const connect = () => new WeftReader({
    url: beside('whep').href,
    ...login.credentials,
    nodes: (query.get('nodes') || '').split(',').filter(Boolean),
    element: video,
    onTracks: come,
    onTrack({ track }) {
      // The track may have been added to the current stream.
      const join = () => { if (next.getTracks().includes(track)) come(next); };
      track.addEventListener('unmute', join);
      join();
    },
    onLeftOut: (codecs) => stage.leaveOut(codecs),
    onState(state, words, trouble) {
      if (trouble) stage.tell(trouble);
      else if (state === 'playing') stage.well();
      if (trouble && trouble.needsLogin) login.ask().then(() => { window.reader = connect(); });
    },
  });
  window.reader = connect();
  keepLipSync(() => window.reader.connection, () => controls.isHeard);
}

if (IS_PAGE) runPlayerPage();
