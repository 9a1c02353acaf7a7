package archtest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	codeBlock  = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	linkTarget = regexp.MustCompile(`\]\(([^) ]+)\)`)
	heading    = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInSlug  = regexp.MustCompile(`[^\pL\pN_ -]`)
	sourcePath = regexp.MustCompile("`((?:bench|cluster|cmd|engine|replication|server|tools)/[\\w/]+\\.go)`")
	pagePath   = regexp.MustCompile(`\bdocs/[\w/-]+\.md\b`)
)

var repository = os.DirFS("../..")

// readTree returns the files in the given directories that match pattern, by path.
func readTree(t *testing.T, pattern string, dirs ...string) map[string]string {
	t.Helper()
	files, match := map[string]string{}, regexp.MustCompile(pattern)
	for _, dir := range dirs {
		err := fs.WalkDir(repository, dir, func(name string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.Name() == "node_modules":
				return fs.SkipDir
			case d.IsDir() || !match.MatchString(name):
				return nil
			}
			text, err := fs.ReadFile(repository, name)
			files[name] = string(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func inRepository(name string) bool {
	_, err := fs.Stat(repository, name)
	return err == nil
}

// hasAnchor reports whether a page has a heading for which GitHub generates the anchor.
func hasAnchor(page, anchor string) bool {
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		if strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor {
			return true
		}
	}
	return false
}

// TestManualLinks checks that relative links, their anchors and the source files that pages name
// exist, and that the index lists every page.
func TestManualLinks(t *testing.T) {
	t.Parallel()
	const index = "docs/README.md"
	pages := readTree(t, `\.md$`, "docs", "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "bench/README.md")
	indexed := map[string]bool{index: true}
	for name, text := range pages {
		text = codeBlock.ReplaceAllString(text, "")
		for _, m := range linkTarget.FindAllStringSubmatch(text, -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			if !inRepository(target) || anchor != "" && !hasAnchor(pages[target], anchor) {
				t.Errorf("%s: broken link %s", name, m[1])
			}
			if name == index {
				indexed[target] = true
			}
		}
		for _, m := range sourcePath.FindAllStringSubmatch(text, -1) {
			if !inRepository(m[1]) {
				t.Errorf("%s names %s, which does not exist", name, m[1])
			}
		}
	}
	for name := range pages {
		if strings.HasPrefix(name, "docs/") && !indexed[name] {
			t.Errorf("%s does not list %s", index, name)
		}
	}
}

// TestManualReferences checks that the pages named in code and configuration files exist.
func TestManualReferences(t *testing.T) {
	t.Parallel()
	files := readTree(t, `(\.(go|js|ya?ml|conf|md)|Makefile)$`,
		"bench", "cluster", "cmd", "engine", "internal", "replication", "server", "tools", "cairn.conf", "Makefile", "CONTRIBUTING.md")
	for name, text := range files {
		if !strings.Contains(text, "docs/") {
			continue
		}
		for _, page := range pagePath.FindAllString(text, -1) {
			if !inRepository(page) {
				t.Errorf("%s names %s, which does not exist", name, page)
			}
		}
	}
}
