package proxy

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/internal/secret"
	"github.com/cairndb/cairn/server/wire"
)

const passwordReloadInterval = 250 * time.Millisecond

// passwordCache is a wire.PasswordSource that answers from memory, so that no login waits for the
// file system.
type passwordCache struct {
	wire.PasswordSource
	history  atomic.Pointer[[]string]
	fallback secret.Fallback
}

func newPasswordCache(source wire.PasswordSource) *passwordCache {
	c := &passwordCache{PasswordSource: source}
	c.reload()
	return c
}

func (c *passwordCache) reload() {
	history := c.PasswordSource.History()
	c.history.Store(&history)
}

func (c *passwordCache) run(ctx context.Context) {
	for wake.Sleep(ctx, passwordReloadInterval) == nil {
		c.reload()
	}
}

func (c *passwordCache) History() []string { return *c.history.Load() }

func (c *passwordCache) Login(addr string, auth func(password string) error) error {
	return c.fallback.Login(addr, c.History(), auth)
}
