package sim

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestEmptiedPrimaryWaitsForItsArchive(t *testing.T) {
	skipVariant(t)
	Run(t, func(t *testing.T, s *Sim) {
		storage := filepath.Join(t.TempDir(), "backup")
		if err := os.Mkdir(storage, 0o700); err != nil {
			t.Fatal(err)
		}
		nodes := oneShard(t, s, 1, 2, "--backup-url", "file://"+storage, "--backup-recipients", "none")
		m := move{nodes[0], nodes[1], 0, 0}
		m.start(t)
		awaitState(t, m.source, "success")
		time.Sleep(10 * time.Second)

		if err := errors.Join(os.Rename(storage, storage+".gone"), os.WriteFile(storage, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		do(t, m.target, "SET", tagIn(0), "unarchived")
		m.reversed().start(t)
		awaitState(t, m.target, "success")
		time.Sleep(15 * time.Second)
		if info(t, m.target, "replication", "role") != "master" {
			t.Fatal("the emptied primary has not waited for its archive")
		}
		awaitRole(t, m.target, "slave", time.Minute)
	})
}
