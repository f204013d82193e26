// @ts-check
// Docks the timeline below the player, and suspends the live stream while a recording plays.

function addTimeline() {
  const { body } = document;
  const timeline = new Timeline({
    name: pageName(),
    url: (route) => beside(`~playback/${route}`),
    headers: () => loginHeaders(login.credentials),
    liveDate() {
      const shift = window.player?.shift;
      return typeof shift === 'number' && !body.dataset.cause ? (video.currentTime + shift) * SECOND : null;
    },
    changed() {
      const { isActive, video: recorded } = timeline.replay;
      if (isActive === suspension.isActive) return;
      const [from, to] = isActive ? [video, recorded] : [recorded, video];
      Object.assign(to, { muted: from.muted, volume: from.volume });
      body.classList.toggle('replaying', isActive);
      if (isActive) suspension.begin();
      else suspension.end();
    },
  });
  body.append(timeline.replay.screen, timeline.root);
  new ResizeObserver(() => body.style.setProperty('--dock', `${timeline.root.offsetHeight}px`)).observe(timeline.root);
  // The form's own handler stores the credentials first.
  part('login', 'form').addEventListener('submit', () => setTimeout(() => timeline.retry()));
  // The player's shortcuts apply to the recording while that is shown.
  document.addEventListener('keydown', (event) => {
    const isTaken = event.target instanceof Element && event.target.closest('button, input, a');
    if (!suspension.isActive || isTaken || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === ' ' || event.key === 'k') timeline.togglePause();
    else if (event.key === 'm') timeline.toggleSound();
    else return;
    event.preventDefault();
    event.stopPropagation();
  }, { capture: true });
}

// An embedding page has sized its iframe for the video alone.
if (flag('timeline', video.controls && window.top === window)) addTimeline();
