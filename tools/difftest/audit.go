package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// auditor verifies what replies do not show: that the data which a standalone node serves is the
// data that it has stored and replicated. A cache can hide a missing write until a crash.
type auditor struct {
	check            func(dir string) error // verifies the directory of a stopped node
	primary, replica *testnode.Node
}

// startAuditor starts a replica of primary. The caller must kill it.
func startAuditor(program string, primary *testnode.Node, dir string) (*auditor, error) {
	s, err := startServer(testnode.CairnOptions(program, dir,
		"--enable-debug-command", "yes", "--replicaof", primary.Host(), strconv.Itoa(primary.Port)))
	if err != nil {
		return nil, err
	}
	return &auditor{checkWith(program), primary, s.node}, nil
}

// audit compares the primary with its replica, kills it, runs "cairn check", and compares it with
// its earlier self. index is that of the returned difference.
func (a *auditor) audit(index int) (*difference, error) {
	differs := func(what, want, got string) (*difference, error) {
		return &difference{index, command(what), want, got}, nil
	}
	served, err := contents(a.primary)
	if err != nil {
		return nil, err
	}
	if err := a.awaitReplica(); err != nil {
		return nil, err
	}
	replicated, err := contents(a.replica)
	if err != nil {
		return nil, err
	}
	if want, got, ok := firstMismatch(served, replicated); ok {
		return differs("(primary and replica)", want, got)
	}
	a.primary.Kill()
	checkErr := a.check(a.primary.Dir)
	if err := a.primary.Start(); err != nil {
		return nil, errors.Join(err, checkErr)
	}
	if checkErr != nil {
		return differs("(cairn check)", "intact", checkErr.Error())
	}
	recovered, err := contents(a.primary)
	if err != nil {
		return nil, err
	}
	if want, got, ok := firstMismatch(served, recovered); ok {
		return differs("(before and after a crash)", want, got)
	}
	return nil, nil
}

// checkWith returns a function that runs "cairn check". Its error starts at the first problem.
func checkWith(program string) func(dir string) error {
	return func(dir string) error {
		report, err := exec.Command(program, "check", dir).CombinedOutput()
		if err != nil {
			err = fmt.Errorf("%s%w", report[max(bytes.Index(report, []byte("PROBLEM")), 0):], err)
		}
		return err
	}
}

func (a *auditor) awaitReplica() error {
	primary, err := a.primary.Info("replication")
	if err != nil {
		return err
	}
	offset := func(info map[string]string, field string) uint64 {
		n, _ := strconv.ParseUint(info[field], 10, 64) // the field is missing before the first sync
		return n
	}
	return poll.Retry(context.Background(), retryTimeout, func() error {
		replica, err := a.replica.Info("replication")
		if err == nil && (replica["master_link_status"] != "up" || offset(replica, "slave_repl_offset") < offset(primary, "master_repl_offset")) {
			err = fmt.Errorf("the replica has not caught up: %v", replica)
		}
		return err
	})
}

// contents describes each key of a Cairn node in a line. The lines do not depend on its directives,
// which are not replicated and do not survive a restart.
func contents(n *testnode.Node) (lines []string, err error) {
	conn, err := n.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	for db := range workload.Databases {
		_, selectErr := conn.Must("SELECT", strconv.Itoa(db))
		names, err := conn.Must("KEYS", "*")
		if err := errors.Join(selectErr, err); err != nil {
			return nil, err
		}
		for _, k := range slices.Sorted(slices.Values(names.Strings())) {
			var replies []wire.Value
			// The digest of a stream omits its consumer groups.
			for _, args := range [][]string{{"TYPE", k}, {"PEXPIRETIME", k}, {"DEBUG", "DIGEST-VALUE", k}, {"XINFO", "STREAM", k, "FULL", "COUNT", "0"}} {
				v, err := conn.Do(args...)
				if err != nil {
					return nil, err
				}
				replies = append(replies, v)
			}
			lines = append(lines, fmt.Sprintf("key %q in database %d: %v", k, db, replies))
		}
	}
	return append(lines, "no further keys"), nil
}

// firstMismatch returns the first lines of two results of contents that differ.
func firstMismatch(a, b []string) (lineA, lineB string, found bool) {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return a[i], b[i], true
		}
	}
	return "", "", false
}
