package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/internal/secret"
)

// fileBacked lists the directives whose value can come from a file, which a second directive names.
// Such a value is automatic, so it is never saved, and its data is its history (package secret).
var fileBacked = []string{"requirepass", "masterauth", "cluster-bus-secret"}

const fileSuffix = "-file"

// secretPair returns both forms of a directive that is either form of a file-backed one, or nil.
func secretPair(d *Directive) (plain, file *Directive) {
	name := strings.TrimSuffix(d.Name, fileSuffix)
	if !slices.Contains(fileBacked, name) {
		return nil, nil
	}
	return byName[name], byName[name+fileSuffix]
}

// secretFile is the source of a directive's value.
type secretFile struct {
	*secret.File
	d       *Directive
	content string // as last applied; guarded by Config.mu
}

// noteSecret makes the two forms of a secret act as one directive, of which the last line wins.
func (l *loader) noteSecret(at FileError, d *Directive) {
	plain, file := secretPair(d)
	if plain == nil || d == file && l.c.value(file).text == "" {
		return
	}
	if d == plain && l.c.value(file).text != "" {
		at.Text = plain.Name // without the secret
		l.warn(file, at, fmt.Errorf("this line overrides %s, which is not read", file.Name))
		l.c.values[index[file]].Store(&value{})
	}
	if l.overriding != "" {
		l.c.overrides[plain], l.c.overrides[file] = override{source: l.overriding}, override{source: l.overriding}
	}
}

// openSecrets reads the secret files for the first time.
func (c *Config) openSecrets() error {
	for _, name := range fileBacked {
		if path := c.value(byName[name+fileSuffix]).text; path != "" {
			c.values[index[byName[name]]].Store(&value{}) // an overridden line is not an earlier value
			c.secretFiles = append(c.secretFiles, &secretFile{File: secret.NewFile(path), d: byName[name]})
		}
	}
	_, err := c.ReloadSecrets()
	return err
}

// HasSecretFiles reports whether any secret comes from a file.
func (c *Config) HasSecretFiles() bool { return len(c.secretFiles) > 0 }

// ReloadSecrets reads the secret files, notifies watchers as Set does, and returns the directives
// that changed. A directive whose file is unusable keeps its value; err is the first such failure.
func (c *Config) ReloadSecrets() (changed []string, err error) {
	for _, f := range c.secretFiles {
		if applied, cause := c.reload(f); cause != nil {
			err = cmp.Or(err, fmt.Errorf("%s%s: %w", f.d.Name, fileSuffix, cause))
		} else if applied {
			changed = append(changed, f.d.Name)
		}
	}
	c.secretErr.Store(&err)
	return changed, err
}

func (c *Config) reload(f *secretFile) (changed bool, err error) {
	content, err := f.Read()
	if err != nil {
		return false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if content == f.content { // a value from CONFIG SET lasts until the file changes
		return false, nil
	}
	next := &value{text: content, data: secret.Push(c.SecretHistory(f.d.Name), content), automatic: true}
	if err := c.apply([]change{{f.d.Name, f.d, next}}); err != nil {
		return false, err
	}
	f.content = content
	return true, nil
}

// SecretFileError returns the error of the last ReloadSecrets.
func (c *Config) SecretFileError() error {
	if err := c.secretErr.Load(); err != nil {
		return *err
	}
	return nil
}

// SecretHistory returns the value of requirepass, masterauth or cluster-bus-secret, followed by the
// values that changes of its file have replaced. The caller must not modify the slice.
func (c *Config) SecretHistory(name string) []string {
	v := c.value(field(name))
	if history, ok := v.data.([]string); ok {
		return history
	}
	return []string{v.text}
}

// RequirePassFromFile reports whether the value of requirepass came from requirepass-file.
func (c *Config) RequirePassFromFile() bool { return c.values[requirePass].Load().automatic }

// NextRequirePass returns the requirepass with which the node would start now.
func (c *Config) NextRequirePass() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.passwordAtStart(c.givenNow()[all[requirePass]])
}

// passwordAtStart returns the content of requirepass-file, or given if there is no such file.
func (c *Config) passwordAtStart(given string) string {
	for _, f := range c.secretFiles {
		if f.d == all[requirePass] {
			return f.content
		}
	}
	return given
}

// secretPath returns the file from which a directive gets its value at startup, or "".
func (c *Config) secretPath(d *Directive) string {
	if plain, file := secretPair(d); d == plain {
		return c.value(file).text
	}
	return ""
}

// checkSecretsSaved returns an error if CONFIG SET has replaced a secret from a file. Saving that
// value would disable the file, and omitting it would bring the previous one back at a restart.
func (c *Config) checkSecretsSaved() error {
	for _, f := range c.secretFiles {
		if c.value(f.d).text != f.content {
			return fmt.Errorf("%s differs from the content of %s: change that file first", f.d.Name, c.secretPath(f.d))
		}
	}
	return nil
}
