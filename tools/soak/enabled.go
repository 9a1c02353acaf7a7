//go:build soak

package soak

// Enabled reports whether this is a soak run.
const Enabled = true
