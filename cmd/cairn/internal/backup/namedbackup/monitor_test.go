package namedbackup

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestStorageStall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeout time.Duration
		sample  func(second int) storageSample
		want    string // the seconds of the notices and of the failure, within one minute
	}{
		"healthy":       {30 * time.Second, func(int) storageSample { return storageSample{position: "1"} }, ""},
		"full":          {30 * time.Second, func(int) storageSample { return storageSample{"full", true, "1"} }, "0 15 fails at 30"},
		"no timeout":    {0, func(int) storageSample { return storageSample{"full", true, "1"} }, "0 15 30 45"},
		"pruning fails": {30 * time.Second, func(int) storageSample { return storageSample{"denied", false, "1"} }, "0 15 30 45"},
		"hangs":         {30 * time.Second, func(int) storageSample { return storageSample{"", true, "1"} }, "15 30 45"},
		"flaky":         {30 * time.Second, func(s int) storageSample { return storageSample{"503", true, fmt.Sprint(s / 20)} }, "0 15 30 45"},
	} {
		stall, start := &storageStall{timeout: c.timeout}, time.Now()
		var events []string
		for second := range 60 {
			notice, err := stall.observe(start.Add(time.Duration(second)*time.Second), c.sample(second))
			if err != nil {
				events = append(events, fmt.Sprint("fails at ", second))
				break
			}
			if notice != "" {
				events = append(events, fmt.Sprint(second))
			}
		}
		if got := strings.Join(events, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
