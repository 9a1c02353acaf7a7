package console

import (
	"context"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

const scrubPlan = `Every node verifies its files, at up to scrub-max-bandwidth.
Every primary then compares its replicas with itself. All nodes stay online.
With auto-repair, a corrupt cluster node fails over and fetches a new copy.
Stopping the job, or logging out, stops the scrub.`

func (c *Console) planScrub(s *session) *job {
	return &job{Title: "Scrub all nodes", Plan: scrubPlan, run: func(ctx context.Context, j *job) error {
		scrub := &admin.Scrub{
			Client: admin.Client{Access: s.account.Apply(c.Access), Timeout: c.Timeout}, Seeds: c.addresses(), Wait: nodeWait,
			Progress: func(read, total int64, _ time.Duration) { j.progress(read, total) },
		}
		result, err := scrub.Run(ctx)
		if err != nil {
			return err
		}
		if ctx.Err() != nil {
			_, err := scrub.Stop(context.WithoutCancel(ctx))
			return err
		}
		j.log(result.String())
		return result.Err()
	}}
}
