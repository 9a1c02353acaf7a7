package main

import (
	"errors"
	"fmt"
	"io"
	"regexp"
)

// task is a periodic task. Unless it has run often, level resource usage proves nothing about it.
type task struct {
	name      string
	runs, min int
}

// tasks counts the periodic tasks. The minimums are about half of what the schedules specify.
func (r *run) tasks() []task {
	days := int(r.duration / r.day)
	tasks := []task{
		{"routine operations", r.operated, days * 9 / 10},
		{"snapshots", countLogged(`backup: snapshot complete`, r.nodes...), shards * days / 2},
		// The first objects expire after a day of retention and two of grace.
		{"prunes that deleted store files", countLogged(`backup: pruned expired objects.* bytes=[1-9]`, r.nodes...), max(days-5, 0) / 2},
	}
	for _, n := range r.permanent() {
		tasks = append(tasks, task{"complete scrubs of " + n.name, countLogged(`scrub: ended.* uncompared_slots=0`, n), days / 10})
	}
	first, last := r.samples[0], r.samples[len(r.samples)-1]
	for _, counter := range [][2]string{
		{"store flushes", "cairn_store_flushes_total"},
		{"compactions", "cairn_store_compactions_total"},
		{"index flushes", "cairn_search_flushes_total"},
		{"index merges", "cairn_search_merges_total"},
		{"expired keys", "redis_expired_keys_total"},
		{"reclaimed values", "cairn_engine_reclaimed_values_total"},
	} {
		tasks = append(tasks, task{counter[0], int(last.sum("node", counter[1]) - first.sum("node", counter[1])), days / 2})
	}
	return tasks
}

func countLogged(pattern string, nodes ...*process) (count int) {
	re := regexp.MustCompile(pattern)
	for _, n := range nodes {
		count += len(re.FindAllStringIndex(n.Log(), -1))
	}
	return count
}

// checkTasks prints the counts, and returns an error for each that is too low.
func checkTasks(out io.Writer, tasks []task) (err error) {
	fmt.Fprint(out, "\n| Task | Count | Minimum |\n|---|---|---|\n")
	for _, t := range tasks {
		fmt.Fprintf(out, "| %s | %d | %d |\n", t.name, t.runs, t.min)
		if t.runs < t.min {
			err = errors.Join(err, fmt.Errorf("too few %s: got %d, want at least %d", t.name, t.runs, t.min))
		}
	}
	fmt.Fprintln(out)
	return err
}
