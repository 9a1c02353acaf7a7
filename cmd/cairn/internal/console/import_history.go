package console

import (
	"crypto/sha256"
	"slices"
	"sync"
)

// maxRemembered limits the imports whose keys the console remembers.
const maxRemembered = 1000

// importSource identifies the records of an import, as one user has uploaded them.
type importSource struct {
	user          string
	content       [sha256.Size]byte
	sheet, member string
}

type pastImport struct {
	source       importSource
	key, records string
}

// importHistory remembers the key templates of recent imports, so that importing a file again
// replaces its records instead of duplicating them.
type importHistory struct {
	mu   sync.Mutex
	list []pastImport // oldest first
}

func sourceOf(s *session, u *upload, req importRequest) importSource {
	return importSource{s.account.User, u.digest, req.Sheet, req.Member}
}

func (h *importHistory) add(past pastImport) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.list = append(h.list[max(0, len(h.list)+1-maxRemembered):], past)
}

// keyOf returns the template with which a JSON array or a table of source was last imported, or "".
func (h *importHistory) keyOf(source importSource, records string) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, past := range slices.Backward(h.list) {
		if past.source == source && past.records == records {
			return past.key
		}
	}
	return ""
}
