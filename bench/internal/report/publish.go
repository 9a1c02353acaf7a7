package report

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The published files, relative to the root of the repository.
const (
	resultsPath = "bench/results.json"
	chartPath   = "docs/performance.svg"
	pagePath    = "docs/reference/performance.md"
	readmePath  = "README.md"
)

const (
	markerPrefix = "<!-- bench-report: "
	endMarker    = markerPrefix + "end -->\n"
)

// block is generated text that goes between two markers of a page.
type block struct{ page, name, text string }

func (b block) marker() string { return markerPrefix + b.name + " -->\n" }

func (b block) replaceIn(page string) (string, error) {
	before, rest, _ := strings.Cut(page, b.marker())
	old, after, closed := strings.Cut(rest, endMarker)
	if !closed || strings.Contains(old, markerPrefix) || strings.Contains(after, b.marker()) {
		return "", fmt.Errorf("%s must contain %q once, followed by %q", b.page, b.marker(), endMarker)
	}
	return before + b.marker() + "\n" + b.text + "\n" + endMarker + after, nil
}

func (r *results) blocks() []block {
	blocks := []block{{readmePath, "headline", r.headline()}, {pagePath, "setup", r.setup()}}
	for _, s := range sections {
		blocks = append(blocks, block{pagePath, s.name, r.tables(s)})
	}
	return blocks
}

// render returns the new content of the chart and of the pages under root, by path.
func (r *results) render(root string) (files map[string]string, err error) {
	if r.Smoke {
		return nil, errors.New("the results of a smoke run cannot be published")
	}
	for _, s := range r.plan() {
		if err := r.Parts[s.name].check(s); err != nil {
			return nil, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	files = map[string]string{chartPath: r.chart()}
	for _, page := range []string{readmePath, pagePath} {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			return nil, err
		}
		files[page] = string(text)
	}
	for _, b := range r.blocks() {
		if files[b.page], err = b.replaceIn(files[b.page]); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// publish writes the pages, the chart and the results. It renders all before it writes any.
func (r *results) publish(root string) error {
	files, err := r.render(root)
	if err != nil {
		return err
	}
	for path, text := range files {
		if err := writeFile(filepath.Join(root, path), text); err != nil {
			return err
		}
	}
	return r.save(filepath.Join(root, resultsPath))
}

// preview writes the generated text and the chart to dir.
func (r *results) preview(dir string) error {
	var text string
	for _, b := range r.blocks() {
		text += "## " + b.name + "\n\n" + b.text + "\n"
	}
	return errors.Join(writeFile(filepath.Join(dir, "smoke.md"), text), writeFile(filepath.Join(dir, "smoke.svg"), r.chart()))
}
