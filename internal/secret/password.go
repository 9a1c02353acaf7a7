package secret

import "sync"

// Password is the password file of a client. It is read whenever it is used, so it needs no
// goroutine. It implements wire.PasswordSource.
type Password struct {
	file     *File
	initial  string
	warn     func(error)
	fallback Fallback

	mu      sync.Mutex
	history []string
	failing bool // warn has been called since the last successful read
}

// OpenPassword reads a password file. Unless earlier is empty, it counts as a previous content of
// the file. warn is called when the file becomes unusable, and the known passwords stay in use.
func OpenPassword(path, earlier string, warn func(error)) (*Password, error) {
	p := &Password{file: NewFile(path), warn: warn}
	if earlier == "" {
		var err error
		if earlier, err = p.file.Read(); err != nil {
			return nil, err
		}
	}
	p.history = []string{earlier}
	p.initial = p.History()[0]
	return p, nil
}

// Initial returns the password that was current when the file was opened.
func (p *Password) Initial() string { return p.initial }

// History reads the file and returns its history, which the caller must not modify.
func (p *Password) History() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	value, err := p.file.Read()
	if err == nil {
		p.history = Push(p.history, value)
	} else if !p.failing {
		p.warn(err)
	}
	p.failing = err != nil
	return p.history
}

// Login is Fallback.Login with the file's history.
func (p *Password) Login(addr string, auth func(password string) error) error {
	return p.fallback.Login(addr, p.History(), auth)
}
