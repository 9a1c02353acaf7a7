package main

import (
	"io/fs"
	"strings"
	"testing"
)

// TestUnitsRestartIndefinitely checks that no unit has systemd's default limit of five starts,
// which is reached within seconds if an address or a file appears late at boot.
func TestUnitsRestartIndefinitely(t *testing.T) {
	t.Parallel()
	names, err := fs.Glob(onLinux, "linux/*.service")
	if err != nil || len(names) == 0 {
		t.Fatalf("found no units: %v", err)
	}
	for _, name := range names {
		text, err := onLinux.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		unit, service, _ := strings.Cut(string(text), "[Service]")
		if !strings.Contains(unit, "\nStartLimitIntervalSec=0\n") {
			t.Errorf("%s does not disable the start limit in [Unit]", name)
		}
		if !strings.Contains(service, "\nRestart=") || !strings.Contains(service, "\nRestartSec=") {
			t.Errorf("%s does not restart after a delay", name)
		}
	}
}
