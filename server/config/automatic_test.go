package config

import (
	"strings"
	"testing"
	"time"
)

func TestDerive(t *testing.T) {
	t.Parallel()
	c := Default()
	for _, step := range []struct {
		set   [][2]string
		usage Usage
		want  string
	}{
		{nil, Usage{}, "256mb 16gb 100mb 16mb"},
		{nil, Usage{Disk: 252e9, Free: 20e9, Data: 2e9, Keys: 2e7}, "256mb 32gb 100mb 16mb"},
		{nil, Usage{Disk: 2e12, Free: 1e9}, "256mb 256gb 100mb 16mb"},
		{nil, Usage{Disk: 2e12, Free: 1e12, Data: 1e12, Keys: 94e8}, "2gb 256gb 100mb 32mb"},
		{nil, Usage{Disk: 2e12}, "2gb 256gb 100mb 16mb"},
		{nil, Usage{Disk: 32 << 40, Free: 16 << 40, Data: 16 << 40, Keys: 1e10}, "16gb 8192gb 800mb 128mb"},
		{[][2]string{{"free-space-reserve", "256mb"}, {"backup-max-bandwidth", "0"}}, Usage{Disk: 2e12, Free: 1e12}, "256mb 256gb 0 16mb"},
	} {
		if err := c.Set(step.set); err != nil {
			t.Fatal(err)
		}
		if err := c.Derive(step.usage); err != nil {
			t.Fatal(err)
		}
		var sizes []string
		for _, n := range []int64{c.FreeSpaceReserve(), c.ReplMaxHeld(), c.BackupMaxBandwidth(), c.ScrubMaxBandwidth()} {
			sizes = append(sizes, formatSize(n))
		}
		if got := strings.Join(sizes, " "); got != step.want {
			t.Errorf("%+v: got %s, want %s", step.usage, got, step.want)
		}
	}
	if got := c.Get([]string{"replication-max-held"})[0][1]; got != "274877906944" {
		t.Errorf("CONFIG GET returns %s", got)
	}
	if got := rewrittenText(t, c, ""); got != "\n"+rewriteSignature+"\nfree-space-reserve 256mb\nbackup-max-bandwidth 0\n" {
		t.Errorf("CONFIG REWRITE must save exactly the explicit values, got %q", got)
	}
}

func TestLogRetention(t *testing.T) {
	t.Parallel()
	c := Default()
	var period time.Duration
	var ifReplicated bool
	c.OnChange([]string{"log-retention", "maxdisk"}, func() error {
		period, ifReplicated = c.LogRetention()
		return nil
	})
	for _, step := range []struct {
		name, value  string
		period       time.Duration
		ifReplicated bool
	}{
		{"maxdisk", "50%", 0, true},
		{"maxdisk", "0", 3 * time.Hour, true},
		{"log-retention", "10800", 3 * time.Hour, false},
		{"maxdisk", "1gb", 3 * time.Hour, false},
		{"log-retention", "0", 0, false},
	} {
		if err := c.Set([][2]string{{step.name, step.value}}); err != nil || period != step.period || ifReplicated != step.ifReplicated {
			t.Errorf("%+v: got %v, %v, %v", step, period, ifReplicated, err)
		}
	}
}
