package wake

import "time"

var started = time.Now()

// Nanos returns the Unix time in nanoseconds without any steps that the clock has made since the
// process started. Use it for timeouts that are stored in an integer: time.Time.UnixNano drops the
// monotonic reading, so a step of the clock would trigger or postpone them.
func Nanos() int64 { return started.UnixNano() + int64(time.Since(started)) }

// Since returns the time that has passed since a result of Nanos.
func Since(nanos int64) time.Duration { return time.Duration(Nanos() - nanos) }
