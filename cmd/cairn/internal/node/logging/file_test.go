package logging

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestLogFollowsItsPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.log")
	file := &logFile{path: path}
	if err := file.reopen(); err != nil {
		t.Fatal(err)
	}
	defer file.close()
	for name, rotate := range map[string]func() error{
		"moved":     func() error { return os.Rename(path, path+".1") },
		"deleted":   func() error { return os.Remove(path) },
		"truncated": func() error { return os.Truncate(path, 0) },
		"replaced": func() error {
			if err := os.Rename(path, path+".1"); err != nil {
				return err
			}
			return os.WriteFile(path, nil, 0o600)
		},
	} {
		if err := rotate(); err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(file, name)
		if got, err := os.ReadFile(path); string(got) != name {
			t.Errorf("%s: the log has %q, %v", name, got, err)
		}
	}
}
