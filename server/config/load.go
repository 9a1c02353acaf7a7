package config

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const maxInclude = 16 // maximum include depth

// Load parses a file (none if path is "") followed by overrides (--directive value …), and
// validates the result. The last value of a directive wins, and only that one must be valid. The
// error, a *FileError or Errors, reports every problem with its line. ignored lists the accepted
// directives that have no effect.
func Load(path string, overrides []string) (c *Config, ignored []string, err error) {
	return LoadFrom(path, nil, overrides)
}

// LoadFrom is like Load, but also reads stdin, after the file and before the overrides. It
// implements the "-" argument.
func LoadFrom(path string, stdin io.Reader, overrides []string) (*Config, []string, error) {
	return load(path, stdin, overrides, false)
}

// LoadNode is like LoadFrom, but also reads SavedFile from the data directory.
func LoadNode(path string, stdin io.Reader, overrides []string) (*Config, []string, error) {
	return load(path, stdin, overrides, true)
}

// sources are the inputs of a configuration, except for SavedFile. A Config retains them, so that
// it can work out what its next start would load.
type sources struct {
	path  string   // of the configuration file; "" if there is none
	stdin string   // the text of standard input
	args  []string // the command line
}

func load(path string, stdin io.Reader, overrides []string, withSaved bool) (_ *Config, _ []string, err error) {
	from, text := sources{args: overrides}, ""
	if path != "" {
		if from.path, err = filepath.Abs(path); err != nil {
			return nil, nil, err
		}
		if text, err = readSource(from.path); err != nil {
			return nil, nil, err
		}
	}
	if stdin != nil {
		if from.stdin, err = readText(stdin); err != nil {
			return nil, nil, fmt.Errorf("can't read standard input: %w", err)
		}
	}
	l := from.parse(text)
	if withSaved {
		if err := l.saved(); err != nil {
			return nil, nil, err
		}
	}
	if err := l.err(); err != nil {
		return nil, nil, err
	}
	l.c.state.given = l.given()
	if err := l.c.openSecrets(); err != nil {
		return nil, nil, err
	}
	for _, w := range l.warnings {
		l.c.warnings = append(l.c.warnings, w.err)
	}
	l.deriveStoreOpenFiles(OpenFileLimit())
	l.c.digest = hex.EncodeToString(l.digest.Sum(nil))
	slices.Sort(l.ignored)
	return l.c, l.ignored, nil
}

// parse applies the sources, with text as the content of the configuration file.
func (s sources) parse(text string) *loader {
	l := &loader{c: newConfig(), seen: map[string]bool{}, digest: sha256.New()}
	l.c.sources, l.c.overrides = s, map[*Directive]override{}
	l.read(s.path, text, 0)
	l.overriding = "standard input"
	l.read(l.overriding, s.stdin, 0)
	l.overriding = "command line"
	for _, line := range commandLine(s.args) {
		l.line(FileError{Source: l.overriding, Text: line}, 0)
	}
	l.overriding = ""
	return l
}

// loader applies lines to a configuration that is not yet in use.
type loader struct {
	c       *Config
	seen    map[string]bool // directives that have been set
	ignored []string
	errs    []lineError
	open    []string // the stack of files being included
	// overriding names the source being read, if it takes precedence over the files.
	overriding string

	warnings    []lineError
	modules     bool         // there is a loadmodule line
	moduleLines []*FileError // see isModuleDirective
	digest      hash.Hash    // of all lines
}

// lineError is an invalid line. A later line with the same directive can supersede it.
type lineError struct {
	d   *Directive // nil if the line has no known directive
	err *FileError
}

// err returns the errors that remain after all lines have been applied.
func (l *loader) err() error {
	var all Errors
	for _, f := range l.errs {
		all = append(all, f.err)
	}
	for _, line := range l.moduleLines {
		if l.modules {
			l.ignore(line.Text)
		} else {
			all = append(all, line)
		}
	}
	if err := l.c.validate(); err != nil {
		all = append(all, err)
	}
	switch len(all) {
	case 0:
		return nil
	case 1:
		return all[0]
	}
	return all
}

func (l *loader) file(path string, depth int) error {
	if slices.Contains(l.open, path) {
		return errors.New("the file includes itself")
	}
	text, err := readSource(path)
	if err == nil {
		l.read(path, text, depth)
	}
	return err
}

func readSource(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", fmt.Errorf("can't open config file: %w", err)
	}
	defer f.Close()
	text, err := readText(f)
	if err != nil {
		return "", fmt.Errorf("can't read %s: %w", path, err)
	}
	return text, nil
}

func (l *loader) read(source, text string, depth int) {
	l.open = append(l.open, source)
	defer func() { l.open = l.open[:len(l.open)-1] }()
	for i, line := range strings.Split(text, "\n") {
		l.line(FileError{Source: source, Line: i + 1, Text: strings.TrimSpace(line)}, depth)
	}
}

// line applies one line, which may be empty or a comment, and records any error.
func (l *loader) line(at FileError, depth int) {
	line := strings.TrimSpace(at.Text)
	if line == "" || line[0] == '#' {
		return
	}
	_, _ = io.WriteString(l.digest, line+"\n") // cannot fail
	words, err := splitLine(line)
	if err == nil && len(words) == 0 {
		return
	}
	var d *Directive
	if err == nil {
		d = find(words[0])
		l.supersede(d, words[1:])
		err = l.apply(at, d, words, depth)
	}
	if err != nil {
		at.Err = err
		l.errs = append(l.errs, lineError{d, &at})
	}
}

// supersede drops the earlier errors and warnings of a directive that is set again, unless its
// lines accumulate.
func (l *loader) supersede(d *Directive, args []string) {
	if d == nil || d.Flags&Cumulative != 0 && !(len(args) == 1 && args[0] == "") {
		return
	}
	replaced := func(f lineError) bool { return f.d == d }
	l.errs, l.warnings = slices.DeleteFunc(l.errs, replaced), slices.DeleteFunc(l.warnings, replaced)
}

func (l *loader) apply(at FileError, d *Directive, words []string, depth int) error {
	name, args := strings.ToLower(words[0]), words[1:]
	switch {
	case d != nil:
		return l.set(at, d, args)
	case name == "include" && len(args) == 1:
		return l.include(args[0], depth)
	case obsolete[name], isSearchDirective(name):
		l.ignore(name)
		return nil
	case lineOnly[name] != nil:
		return lineOnly[name](l, at, args)
	case isModuleDirective(name): // valid only if a module is loaded, perhaps by a later line
		at.Text, at.Err = name, unknown(name)
		l.moduleLines = append(l.moduleLines, &at)
		return nil
	}
	return unknown(name)
}

// warn records a line that is accepted but does not have its full effect.
func (l *loader) warn(d *Directive, at FileError, cause error) {
	at.Err = cause
	l.warnings = append(l.warnings, lineError{d, &at})
}

func (l *loader) set(at FileError, d *Directive, args []string) error {
	old := *l.c.value(d)
	if l.overriding != "" { // even if the value is invalid, so that SavedFile cannot hide the error
		defer func() { l.c.overrides[d] = override{l.overriding, l.c.value(d).text} }()
	}
	if d.splits() && len(args) == 1 && args[0] != "" { // all words in one pair of quotes
		args = strings.Split(args[0], " ")
	}
	v, err := d.parse(args, old)
	if err != nil && d.fallback != "" {
		if _, malformed := d.parseKind(args, old); malformed == nil {
			l.warn(d, at, err)
			v, err = d.parse([]string{d.fallback}, old)
		}
	}
	if i := slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "#") }); err != nil && i > 0 {
		return fmt.Errorf("%w (comments must be on their own line)", err)
	}
	if err != nil {
		return err
	}
	if d.Name == "save" && l.seen["save"] && v.text != "" && old.text != "" {
		v.text = old.text + " " + v.text // save lines accumulate
	}
	l.c.values[index[d]].Store(&v)
	l.seen[d.Name] = true
	l.noteSecret(at, d)
	if d.Flags&Ignored != 0 {
		l.ignore(d.Name)
	}
	return nil
}

func (l *loader) ignore(name string) {
	if !slices.Contains(l.ignored, name) {
		l.ignored = append(l.ignored, name)
	}
}

// include reads the files matching a path or glob. A glob may match no files.
func (l *loader) include(pattern string, depth int) error {
	if depth >= maxInclude {
		return errors.New("includes are nested too deeply")
	}
	paths := []string{pattern}
	if strings.ContainsAny(pattern, "*?[") {
		var err error
		if paths, err = filepath.Glob(pattern); err != nil {
			return err
		}
	}
	for _, p := range paths {
		if err := l.file(p, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// commandLine converts "--name value value --name …" to configuration lines. As in Redis, the
// argument after a name is its value even if it starts with "--", a name and its value may share
// one argument, and a bare "--save" means an empty value. "--name=value" is also accepted.
func commandLine(args []string) []string {
	var lines []string
	wantValue := false
	for i, a := range args {
		option := strings.HasPrefix(a, "--") && !wantValue
		name, v, assigned := strings.Cut(strings.TrimPrefix(a, "--"), "=")
		switch {
		case option && strings.EqualFold(a, "--save") && (i+1 == len(args) || strings.HasPrefix(args[i+1], "--")):
			lines = append(lines, `save ""`)
		case option && assigned && find(name) != nil:
			lines = append(lines, name+" "+quote(v))
		case option:
			lines = append(lines, a[2:])
			wantValue = !strings.ContainsAny(strings.TrimSpace(a), " \t")
		case len(lines) == 0:
			lines = append(lines, quote(a))
		default:
			lines[len(lines)-1] += " " + quote(a)
			wantValue = false
		}
	}
	return lines
}

// validate checks the constraints that span several directives.
func (c *Config) validate() error {
	if !c.ClusterEnabled() {
		return nil
	}
	if c.Port() == 0 && c.TLSPort() == 0 {
		return errors.New("cluster-enabled requires port or tls-port")
	}
	if _, _, ok := c.ReplicaOf(); ok {
		return errors.New("replicaof is not allowed in cluster mode: remove it and use CLUSTER REPLICATE, which is persisted in nodes.conf")
	}
	if c.ClusterPort() > 65535 {
		return fmt.Errorf("the cluster bus port would be %d: use a port below %d, or set cluster-port", c.ClusterPort(), 65536-busOffset)
	}
	return nil
}
