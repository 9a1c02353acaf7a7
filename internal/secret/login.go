package secret

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// retryNewest is how long a node that has rejected the newest password gets the one that it
// accepted instead. It exceeds the minute for which nodes count failures towards login throttling.
const retryNewest = 75 * time.Second

// Fallback logs in to nodes that may not have the newest password yet. The zero value is ready to
// use, and is safe for concurrent use.
type Fallback struct {
	mu      sync.Mutex
	lagging map[string]accepted // by address
}

type accepted struct {
	password string
	at       time.Time
}

// Login calls auth with the passwords of a history until the node at addr does not answer with
// WRONGPASS, and returns the last result.
func (f *Fallback) Login(addr string, history []string, auth func(password string) error) (err error) {
	for i, password := range f.order(addr, history) {
		if err = auth(password); err == nil && i > 0 {
			f.remember(addr, password)
		}
		if err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
			break
		}
	}
	return err
}

func (f *Fallback) order(addr string, history []string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.lagging, func(_ string, a accepted) bool { return time.Since(a.at) > retryNewest })
	if a, ok := f.lagging[addr]; ok && slices.Contains(history, a.password) {
		return Push(history, a.password)
	}
	return history
}

func (f *Fallback) remember(addr, password string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lagging == nil {
		f.lagging = map[string]accepted{}
	}
	f.lagging[addr] = accepted{password, time.Now()}
}
