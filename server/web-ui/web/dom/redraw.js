// Schedules the drawing of the web UI. Whatever changes a state calls `redraw`, and everything is drawn from the
// states once for many such calls.

/** After a drawing, the next one waits this many times as long as it took, so a busy cluster cannot freeze the tab. */
const PAUSE_FACTOR = 3;

/** A longer pause would make clicks feel slow. */
const MAX_PAUSE_MS = 200;

/** @type {(() => void) | undefined} */
let draw;
let isScheduled = false;
let earliest = 0;

/** @param {() => void} drawApp */
export function startDrawing(drawApp) {
  draw = drawApp;
  draw();
}

export function redraw() {
  if (isScheduled) return;
  isScheduled = true;
  setTimeout(() => {
    isScheduled = false;
    const started = performance.now();
    draw?.();
    earliest = performance.now() + Math.min(PAUSE_FACTOR * (performance.now() - started), MAX_PAUSE_MS);
  }, earliest - performance.now());
}
