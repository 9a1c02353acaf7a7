package console

import (
	"fmt"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// stallSeconds is the age at which a pending disk operation raises an alarm.
const stallSeconds = 5

// alarms returns the problems in a node's INFO fields that need an operator's attention.
func alarms(addr string, info map[string]string) (all []problem) {
	number := func(field string) int64 {
		n, _ := strconv.ParseInt(info[field], 10, 64)
		return n
	}
	warn := func(bad bool, advice, command, format string, args ...any) {
		all = append(all, problem{addr + ": " + fmt.Sprintf(format, args...), advice, command, bad})
	}
	infoCommand := "redis-cli -u redis://" + addr + " info engine"
	if number("engine_failed") > 0 || number("log_failed") > 0 || number("log_stalled") > 0 {
		warn(true, "See its log for the cause. For details:", infoCommand, "writes to its disk are failing")
	}
	if stall, _ := strconv.ParseFloat(info["engine_disk_stall_seconds"], 64); stall >= stallSeconds {
		warn(false, "Check the device and the kernel log.", "", "a disk operation has been pending for %.0f s", stall)
	}
	// The report covers corrupt files for as long as they are in use, unlike these counters.
	covered := info["engine_health"] != "" && number("engine_corruptions") > 0
	if n := number("engine_corruptions") + number("engine_corrupt_records"); n > 0 && !covered {
		warn(true, "Check a copy of its data directory:", "cairn check COPY", "%d corruption errors were found in its data", n)
	}
	free, total := number("engine_disk_available"), number("engine_disk_total")
	// The threshold is the space that the node may soon need, which does not depend on the disk's
	// size.
	threshold := 2*number("engine_disk_reserve") + number("engine_disk_used")/10
	if total > 0 && free < threshold && info["engine_writes_refused"] == "" {
		warn(false, "Free disk space before writes are rejected.", "", "its disk is nearly full: %s left", human.Bytes(free))
	}
	return all
}
