//go:build race

package bubble

const raceDetector = true

// Slowdown scales limits on the real time of a bubble. The detector slows computation down, and
// all bubbles share one processor.
const Slowdown = 5
