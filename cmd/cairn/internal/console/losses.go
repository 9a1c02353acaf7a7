package console

import (
	"errors"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
)

// A job that is done has a complete result, unless the user has accepted a loss. A plan or a job
// that would lose something fails with the option that accepts it, and the page offers to repeat
// the request with that option.

// optionFor returns the option that accepts the loss behind err, or "" for any other error.
func optionFor(err error) loss.Option {
	if refusal, ok := errors.AsType[*loss.Error](err); ok {
		return refusal.Option
	}
	return ""
}

// losses returns the policy of a request, which passes each accepted loss to report.
func (want jobRequest) losses(report func(line string)) *loss.Policy {
	accepted := map[loss.Option]bool{}
	for _, option := range want.Accept {
		accepted[option] = true
	}
	return loss.NewPolicy(report, accepted)
}

// logLoss logs an accepted loss, and marks the job's result as incomplete.
func (j *job) logLoss(line string) {
	j.log(line)
	j.all.mu.Lock()
	defer j.all.mu.Unlock()
	j.Incomplete = true
}
