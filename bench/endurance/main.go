// Endurance runs a cluster under a steady load with all its background tasks, and checks that its
// resource usage levels off and that its backup restores. See docs/internals/endurance.md.
//
// It needs root on Linux. Arguments after "--" are directives for all nodes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

type options struct {
	duration, day time.Duration
	scale, speed  float64
	dir, pgo      string
	directives    []string
}

// speedup returns the factor by which the nodes' maintenance periods are shortened.
func (o options) speedup() int64 { return int64(24 * time.Hour / o.day) }

// cycle returns the time in which each routine operation runs once.
func (o options) cycle() time.Duration { return time.Duration(len(operations)) * o.day }

func (o options) validate() error {
	switch {
	case o.duration <= 0:
		return errors.New("-duration must be positive")
	case o.day < 10*time.Second || 24*time.Hour%o.day != 0:
		return errors.New("-day must be at least 10s, and divide 24h")
	case !(o.scale > 0 && o.scale <= 1):
		return errors.New("-scale must be above 0, and at most 1")
	case !(o.speed >= 0.001 && o.speed <= 1000):
		return errors.New("-speed must be from 0.001 to 1000")
	}
	return nil
}

func main() {
	var o options
	flag.DurationVar(&o.duration, "duration", 75*time.Minute, "how long the workloads run")
	flag.DurationVar(&o.day, "day", 2*time.Minute, "the length of a day for backups and scrubs, and the time between routine operations")
	flag.Float64Var(&o.scale, "scale", 1, "the fraction of the data to load")
	flag.Float64Var(&o.speed, "speed", 1, "the multiplier of the request rates")
	flag.StringVar(&o.dir, "dir", filepath.Join("data", time.Now().Format("endurance-20060102-150405")), "a new directory for the data and the results")
	flag.StringVar(&o.pgo, "pgo", "auto", "the -pgo flag with which to build cairn")
	flag.Parse()
	o.directives = flag.Args()
	if err := o.validate(); err != nil {
		fmt.Fprintln(os.Stderr, "endurance:", err)
		os.Exit(2)
	}
	log.SetFlags(log.Ltime)
	signal.Ignore(syscall.SIGPIPE) // Ctrl-C also ends a reader such as tee, before the cleanup
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := execute(ctx, o); err != nil {
		log.Fatalf("did not pass:\n%v", err)
	}
	log.Print("passed")
}
