package config

import (
	"crypto/sha256"
	"strconv"
	"strings"
	"testing"
)

func TestStoreOpenFilesFollowsLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		limit int
		line  string
		want  int
	}{
		{256, "", 1000},
		{1024, "", 1000},
		{12_000, "", 1000},
		{12_000, "maxclients 100", 3000},
		{65_536, "", 16_384},
		{65_536, "maxclients 60000", 4512},
		{65_536, "store-open-files 1000", 1000},
		{1 << 30, "", 1 << 20},
	} {
		l := &loader{c: newConfig(), seen: map[string]bool{}, digest: sha256.New()}
		if c.line != "" {
			l.line(FileError{Text: c.line}, 0)
		}
		l.deriveStoreOpenFiles(c.limit)
		if text := l.c.Get([]string{"store-open-files"})[0][1]; l.c.StoreOpenFiles() != c.want || text != strconv.Itoa(c.want) {
			t.Errorf("limit %d, %q: got %d (%q), want %d", c.limit, c.line, l.c.StoreOpenFiles(), text, c.want)
		}
		if text := rewrittenText(t, l.c, ""); strings.Contains(text, "store-open-files") != strings.HasPrefix(c.line, "store") {
			t.Errorf("limit %d, %q: CONFIG REWRITE saves %q", c.limit, c.line, text)
		}
	}
}
