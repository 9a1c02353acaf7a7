//go:build !race

package bubble

// Slowdown scales limits on the real time of a bubble. It is larger under the race detector.
const Slowdown = 1
