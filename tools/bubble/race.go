//go:build race

package bubble

// Slowdown scales limits on the real time of a bubble. The detector slows computation down.
const Slowdown = 5
