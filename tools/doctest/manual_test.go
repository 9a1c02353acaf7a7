package doctest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

func TestTour(t *testing.T) {
	testnode.Parallel(t)
	newShell(t, "7000").follow("docs/getting-started.md")
}

// TestREADMEAndGuides runs the guides on the README's cluster, as a reader would, so their keys and
// indexes must not collide.
func TestREADMEAndGuides(t *testing.T) {
	testnode.Parallel(t)
	sh := newShell(t, "7000")
	if !sh.follow("README.md") {
		return
	}
	for _, page := range append(dataTypeGuides(t), "docs/guides/cli.md", "docs/guides/changes.md", "docs/guides/cross-slot.md") {
		sh.follow(page)
	}
	t.Run("redis-cli", func(t *testing.T) {
		cmd := exec.CommandContext(t.Context(), testnode.Peer(t, "redis-cli"), "-c", "-p", sh.withPorts(sh.node), "GET", "user:1")
		if err := check(cmd, "Ada\n"); err != nil {
			t.Error(err)
		}
	})
}

func TestGuidesOnSingleNode(t *testing.T) {
	testnode.Parallel(t)
	sh := newShell(t, "6379")
	if !sh.follow("docs/guides/single-node.md") {
		return
	}
	for _, page := range dataTypeGuides(t) {
		sh.follow(page)
	}
}

func TestStandbyGuide(t *testing.T) {
	testnode.Parallel(t)
	newShell(t, "7000").follow("docs/guides/standby.md")
}

// dataTypeGuides reads the manual's index, so that a new guide is tested once it is listed.
func dataTypeGuides(t *testing.T) (pages []string) {
	row := regexp.MustCompile(`(?m)^\| Data types \|.*`).FindString(readPage(t, "docs/README.md"))
	for _, link := range regexp.MustCompile(`guides/[\w-]+\.md`).FindAllString(row, -1) {
		pages = append(pages, "docs/"+link)
	}
	if len(pages) == 0 {
		t.Fatal("docs/README.md lists no data type guides")
	}
	return pages
}

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
