package repo

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
)

// Plain is the only recipient of a backup that is not encrypted. It has to be said.
const Plain = "none"

const (
	sealChunk    = 64 << 10 // what age encrypts at a time
	sealOverhead = 16       // of each chunk
	sealNonce    = 16
	// sealRead is how much is asked of a storage at a time.
	sealRead = 256 << 10
)

var (
	// ErrNoRecipients: nobody has been named who may read the backup.
	ErrNoRecipients = errors.New("backup-recipients is empty: give the public keys that `cairn backup key FILE` prints, or \"" + Plain + "\" for a backup that everybody can read")
	// ErrNoKey: none of the private keys opens the object.
	ErrNoKey = errors.New("it is encrypted, and no private key that was given opens it")
)

// Sealer encrypts for public keys, or not at all.
type Sealer struct {
	names      []string
	recipients []age.Recipient // none: plain text
	header     int64
}

// NewSealer returns a sealer for age's public keys, or for Plain alone.
func NewSealer(recipients []string) (*Sealer, error) {
	s := &Sealer{}
	for _, name := range recipients {
		if name = strings.TrimSpace(invisible.Replace(name)); name != "" && !slices.Contains(s.names, name) {
			s.names = append(s.names, name)
		}
	}
	slices.Sort(s.names)
	switch {
	case len(s.names) == 0:
		return nil, ErrNoRecipients
	case slices.Contains(s.names, Plain) && len(s.names) > 1:
		return nil, fmt.Errorf("backup-recipients has %q beside public keys: it means that nothing is encrypted", Plain)
	case s.names[0] == Plain:
		s.names = nil
		return s, nil
	}
	for _, name := range s.names {
		parsed, err := age.ParseRecipients(strings.NewReader(name))
		if err != nil || len(parsed) != 1 {
			return nil, fmt.Errorf("%s is not an age public key (such as `cairn backup key FILE` prints)", public(name))
		}
		s.recipients = append(s.recipients, parsed[0])
	}
	var empty bytes.Buffer
	w, err := age.Encrypt(&empty, s.recipients...)
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return nil, fmt.Errorf("backup-recipients: %w", err)
	}
	s.header = int64(empty.Len()) - sealNonce - sealOverhead
	return s, nil
}

// public is a key for a message: a private one given by mistake is not shown.
func public(name string) string {
	if strings.Contains(strings.ToUpper(name), "AGE-SECRET-KEY") {
		return "what was given is a private key, which belongs in a safe place and"
	}
	return fmt.Sprintf("%q", name)
}

// Recipients are the public keys, sorted; none when nothing is encrypted. It is what
// Snapshot.Encrypted tells.
func (s *Sealer) Recipients() []string { return slices.Clone(s.names) }

// SealedSize is the size of n bytes when they are sealed.
func (s *Sealer) SealedSize(n int64) int64 {
	if s.recipients == nil {
		return n
	}
	chunks := max(1, (n+sealChunk-1)/sealChunk)
	return s.header + sealNonce + n + chunks*sealOverhead
}

// Sealed reads what is sealed. It is an io.Seeker as well if the source is one, which can go back
// to its start only: the bytes are others each time.
type Sealed interface {
	io.Reader
	// CRC is the CRC-32C of what has been read since the start.
	CRC() uint32
}

// Seal returns a reader of the source's content, sealed.
func (s *Sealer) Seal(r io.Reader) Sealed {
	x := &sealed{s: s, src: r}
	if seeker, ok := r.(io.Seeker); ok {
		if base, err := seeker.Seek(0, io.SeekCurrent); err == nil {
			return &sealedSeeker{sealed: x, seeker: seeker, base: base}
		}
	}
	return x
}

type sealed struct {
	s   *Sealer
	src io.Reader
	out io.Reader // nil until the first read
	n   int64
	crc uint32
}

// Read seals a chunk at most, and then lets others have the processor: a node does this beside its
// clients.
func (x *sealed) Read(p []byte) (int, error) {
	defer runtime.Gosched()
	p = p[:min(len(p), sealChunk)]
	if x.out == nil {
		if err := x.begin(); err != nil {
			return 0, err
		}
	}
	n, err := x.out.Read(p)
	x.n += int64(n)
	x.crc = crc32.Update(x.crc, castagnoli, p[:n])
	return n, err
}

func (x *sealed) begin() (err error) {
	x.out = x.src
	if x.s.recipients != nil {
		x.out, err = newEncrypting(x.src, x.s.recipients)
	}
	return err
}

// encrypting reads what age's writer writes. age has a reader, too, which allocates memory for each
// 64 KiB: that is a quarter of the processor time of a snapshot.
type encrypting struct {
	src   io.Reader
	w     io.WriteCloser // to out
	out   bytes.Buffer
	chunk []byte
	err   error
}

func newEncrypting(src io.Reader, recipients []age.Recipient) (_ *encrypting, err error) {
	e := &encrypting{src: src, chunk: make([]byte, sealChunk)}
	e.w, err = age.Encrypt(&e.out, recipients...)
	return e, err
}

func (e *encrypting) Read(p []byte) (int, error) {
	for e.out.Len() == 0 && e.err == nil {
		var n int
		n, e.err = e.src.Read(e.chunk)
		if _, err := e.w.Write(e.chunk[:n]); err != nil {
			e.err = err
		}
		if errors.Is(e.err, io.EOF) {
			if err := e.w.Close(); err != nil {
				e.err = err
			}
		}
	}
	if e.out.Len() == 0 {
		return 0, e.err
	}
	return e.out.Read(p)
}

func (x *sealed) CRC() uint32 { return x.crc }

type sealedSeeker struct {
	*sealed
	seeker io.Seeker
	base   int64
}

// Seek tells the position, or goes back to the start.
func (x *sealedSeeker) Seek(offset int64, whence int) (int64, error) {
	switch {
	case offset == 0 && whence == io.SeekCurrent:
		return x.n, nil
	case offset != 0 || whence != io.SeekStart:
		return 0, errors.New("backup: what is being sealed can only be read again from its start")
	}
	if _, err := x.seeker.Seek(x.base, io.SeekStart); err != nil {
		return 0, err
	}
	x.out, x.n, x.crc = nil, 0, 0
	return 0, nil
}

// Opener decrypts what a Sealer has encrypted. A nil Opener has no keys: it reads what is not
// encrypted.
type Opener struct{ identities []age.Identity }

// NewOpener reads files with private keys, as `cairn backup key` and age-keygen write them.
func NewOpener(files []string) (*Opener, error) {
	o := &Opener{}
	for _, name := range files {
		parsed, err := readIdentities(name)
		if err != nil {
			return nil, err
		}
		o.identities = append(o.identities, parsed...)
	}
	return o, nil
}

// Open returns a reader of the content of what was encrypted.
func (o *Opener) Open(r io.Reader) (io.Reader, error) {
	if o == nil || len(o.identities) == 0 {
		return nil, fmt.Errorf("%w: name the file with the private key (--identity FILE)", ErrNoKey)
	}
	out, err := age.Decrypt(r, o.identities...)
	return out, openError(err)
}

// OpenAt is Open for random access to an object of the given size. It returns the size of the
// content. Each read costs 64 KiB at least.
func (o *Opener) OpenAt(r io.ReaderAt, size int64) (io.ReaderAt, int64, error) {
	if o == nil || len(o.identities) == 0 {
		return nil, 0, fmt.Errorf("%w: name the file with the private key (--identity FILE)", ErrNoKey)
	}
	out, n, err := age.DecryptReaderAt(r, size, o.identities...)
	return out, n, openError(err)
}

func openError(err error) error {
	var mismatch *age.NoIdentityMatchError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &mismatch):
		return fmt.Errorf("%w: it was made for other recipients; several files can be named (--identity FILE)", ErrNoKey)
	}
	return err
}

// ageMagic begins everything that is encrypted.
const ageMagic = "age-encryption.org/"

// NewKey makes a key pair: the text of a file with the private key, as age-keygen writes it, and
// the public key.
func NewKey(now time.Time) (file, public string, err error) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	public = identity.Recipient().String()
	return fmt.Sprintf("# created: %s\n# public key: %s\n%s\n", now.Format(time.RFC3339), public, identity), public, nil
}
