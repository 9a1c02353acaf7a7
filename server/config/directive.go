package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Kind determines how a directive's value is parsed and validated.
type Kind uint8

// The kinds of values.
const (
	Bool   Kind = iota // yes or no
	Int                // a decimal integer within bounds
	Octal              // file permissions
	Memory             // bytes, with an optional unit: 1k = 1000, 1kb = 1024, …
	Enum               // one of a list of words
	String             // any text
	List               // several words, with a custom parser
)

// Flags are a directive's properties.
type Flags uint16

const (
	// Hot directives can be changed by CONFIG SET. Others are set only at startup.
	Hot Flags = 1 << iota
	// Ignored directives are accepted and stored, but have no effect.
	Ignored
	// CairnOnly directives do not exist in Redis.
	CairnOnly
	// Protected directives need enable-protected-configs.
	Protected
	// Percent allows a memory value to be a percentage, which is stored as a negative number.
	Percent
	// Unsplit marks a List whose value is not split into words.
	Unsplit
	// Volatile directives name an external resource that may have changed, so setting the same
	// value again reapplies it.
	Volatile
	// Cumulative marks a List whose lines in a file accumulate.
	Cumulative
	// Hidden directives appear in CONFIG GET only when requested by name, not for a pattern.
	Hidden
	// Automatic directives have a default that adapts to the node. Setting one to any value, even
	// the current one, ends that.
	Automatic
)

// The values of Directive.Topic.
const (
	topicNetwork     = "network"
	topicProcess     = "process"
	topicClients     = "clients"
	topicMemory      = "memory"
	topicStorage     = "storage"
	topicEncodings   = "encodings"
	topicTypes       = "types"
	topicSearch      = "search"
	topicThreads     = "threads"
	topicSecurity    = "security"
	topicDiagnostics = "diagnostics"
	topicCluster     = "cluster"
	topicReplication = "replication"
	topicBackup      = "backup"
	topicTLS         = "tls"
)

// Directive is one row of the table.
type Directive struct {
	Name, Alias string
	Kind        Kind
	Flags       Flags
	Default     string
	Min, Max    int64    // for Int, Octal and Memory
	Words       []string // for Enum
	// Topic names the table of docs/reference/configuration.md that lists the directive, and
	// Summary describes it there. Ignored directives have neither.
	Topic, Summary string

	// laterWords are additional values of an Enum that releases after Redis 7.2 accept. The error
	// for an unknown value does not list them.
	laterWords []string
	// list parses the words of a List. old is the current value, which some directives update only
	// in part.
	list func(args []string, old value) (value, error)
	// check rejects values that are well-formed but invalid.
	check func(v value) error
	// fallback, if set, replaces a value that check rejects at startup. CONFIG SET still fails.
	fallback string
	// perCores, if set, raises the default of an Int on a machine with many cores.
	perCores func(cores int64) int64
	// perUsage, if set, returns the size up to which Config.Derive doubles the default.
	perUsage func(u Usage, current int64) int64
}

// scaled makes the default grow with the number of cores. Default stays the minimum.
func (d *Directive) scaled(perCores func(cores int64) int64) *Directive {
	d.perCores = perCores
	return d
}

// defaultOn returns the default for a machine with the given number of cores.
func (d *Directive) defaultOn(cores int) string {
	if d.perCores == nil {
		return d.Default
	}
	minimum, _ := strconv.ParseInt(d.Default, 10, 64)
	return strconv.FormatInt(max(minimum, d.perCores(int64(cores))), 10)
}

// value is a parsed value. text is the form that CONFIG GET returns. num holds numbers, booleans (0
// or 1) and enums (the word's index), and data holds a parsed List.
type value struct {
	text string
	num  int64
	data any
	// automatic marks the default of an Automatic directive, and a secret from a file.
	automatic bool
}

const (
	maxInt  = math.MaxInt32
	maxLong = math.MaxInt64
)

func boolean(name, def string, f Flags) *Directive {
	return &Directive{Name: name, Kind: Bool, Default: def, Flags: f}
}

func number(name, def string, lo, hi int64, f Flags) *Directive {
	return &Directive{Name: name, Kind: Int, Default: def, Min: lo, Max: hi, Flags: f}
}

func octal(name, def string, hi int64, f Flags) *Directive {
	return &Directive{Name: name, Kind: Octal, Default: def, Max: hi, Flags: f}
}

func memory(name, def string, lo, hi int64, f Flags) *Directive {
	return &Directive{Name: name, Kind: Memory, Default: def, Min: lo, Max: hi, Flags: f}
}

func text(name, def string, f Flags) *Directive {
	return &Directive{Name: name, Kind: String, Default: def, Flags: f}
}

func choice(name, def, words string, f Flags) *Directive {
	return &Directive{Name: name, Kind: Enum, Default: def, Words: strings.Fields(words), Flags: f}
}

func list(name, def string, parse func([]string, value) (value, error), f Flags) *Directive {
	return &Directive{Name: name, Kind: List, Default: def, list: parse, Flags: f}
}

// doc sets the directive's entry in the reference. summary is one table cell, in Markdown.
func (d *Directive) doc(topic, summary string) *Directive {
	d.Topic, d.Summary = topic, summary
	return d
}

func (d *Directive) alias(name string) *Directive {
	d.Alias = name
	return d
}

func (d *Directive) later(words string) *Directive {
	d.laterWords = strings.Fields(words)
	return d
}

func (d *Directive) checked(fn func(value) error) *Directive {
	d.check = fn
	return d
}

func (d *Directive) orElse(fallback string) *Directive {
	d.fallback = fallback
	return d
}

// parse converts a directive's arguments to a value. Its errors use Redis's texts.
func (d *Directive) parse(args []string, old value) (value, error) {
	v, err := d.parseKind(args, old)
	if err == nil && d.check != nil {
		err = d.check(v)
	}
	return v, err
}

func (d *Directive) parseKind(args []string, old value) (value, error) {
	if d.Kind == List {
		return d.list(args, old)
	}
	if len(args) != 1 {
		return value{}, errArgs
	}
	s := args[0]
	switch d.Kind {
	case Bool:
		return parseBool(s)
	case Int:
		n, ok := parseInt(s)
		if !ok {
			return value{}, errors.New("argument couldn't be parsed into an integer")
		}
		return d.bounded(n)
	case Octal:
		n, err := strconv.ParseInt(s, 8, 64)
		if err != nil {
			return value{}, errors.New("argument couldn't be parsed as an octal number")
		}
		return d.bounded(n)
	case Memory:
		return d.parseMemory(s)
	case Enum:
		return d.parseEnum(s)
	default:
		if strings.ContainsAny(s, "\x00") {
			return value{}, errors.New("argument must not contain a zero byte")
		}
		return value{text: s}, nil
	}
}

var errArgs = errors.New("wrong number of arguments")

func parseBool(s string) (value, error) {
	switch strings.ToLower(s) {
	case "yes":
		return value{text: "yes", num: 1}, nil
	case "no":
		return value{text: "no"}, nil
	}
	return value{}, errors.New("argument must be 'yes' or 'no'")
}

// Choices returns the words that CONFIG SET accepts for a Bool or an Enum, and none for other
// kinds.
func (d *Directive) Choices() []string {
	words := slices.Concat(d.Words, d.laterWords)
	if d.Kind == Bool {
		words = []string{"yes", "no"}
	}
	return slices.DeleteFunc(words, func(word string) bool {
		_, err := d.parse([]string{word}, value{})
		return err != nil
	})
}

func (d *Directive) parseEnum(s string) (value, error) {
	words := slices.Concat(d.Words, d.laterWords)
	i := slices.Index(words, strings.ToLower(s))
	if i < 0 {
		return value{}, errors.New("argument(s) must be one of the following: " + strings.Join(d.Words, ", "))
	}
	return value{text: words[i], num: int64(i)}, nil
}

// unlimited is the default of a size for which 0 has another meaning. It stands for the maximum.
const unlimited = "unlimited"

func (d *Directive) parseMemory(s string) (value, error) {
	if p, ok := strings.CutSuffix(s, "%"); ok && d.Flags&Percent != 0 {
		if n, ok := parseInt(p); ok && n >= 0 {
			if n > 100 {
				return value{}, errors.New("percentage argument must be less or equal to 100")
			}
			v, err := d.bounded(-n)
			v.text = p + "%"
			return v, err
		}
	}
	if s == unlimited && d.Default == unlimited {
		return d.bounded(d.Max)
	}
	n, ok := parseSize(s)
	if !ok && d.Flags&CairnOnly != 0 {
		n, ok = parseTerabytes(s)
	}
	if ok && n > math.MaxInt64 {
		return value{}, d.rangeError()
	}
	if !ok && d.Flags&Percent != 0 {
		return value{}, errors.New("argument must be a memory or percent value")
	}
	if !ok {
		return value{}, errors.New("argument must be a memory value")
	}
	return d.bounded(int64(n))
}

func (d *Directive) bounded(n int64) (value, error) {
	if n < d.Min || n > d.Max {
		return value{}, d.rangeError()
	}
	base := 10
	if d.Kind == Octal {
		base = 8
	}
	return value{text: strconv.FormatInt(n, base), num: n}, nil
}

func (d *Directive) rangeError() error {
	if d.Kind == Octal {
		return fmt.Errorf("argument must be between %o and %o inclusive", d.Min, d.Max)
	}
	return fmt.Errorf("argument must be between %d and %d inclusive", d.Min, d.Max)
}

// parseInt accepts the same syntax as Redis's string2ll: no spaces, plus signs or leading zeros.
func parseInt(s string) (int64, bool) {
	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil && strconv.FormatInt(n, 10) == s
}

// parseSize parses a byte count in redis.conf syntax, with an optional case-insensitive unit (b, k,
// kb, m, mb, g, gb). A value without digits is 0, as in Redis.
func parseSize(s string) (uint64, bool) {
	digits := strings.TrimRight(s, "bBkKmMgG")
	mul, ok := units[strings.ToLower(s[len(digits):])]
	if !ok {
		return 0, false
	}
	if digits == "" {
		return 0, true
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrSyntax):
		return 0, false
	case err != nil || n > math.MaxUint64/mul: // overflow: exceeds every limit
		return math.MaxUint64, true
	}
	return n * mul, true
}

// parseTerabytes is parseSize for the units t and tb, which Redis's directives do not accept.
func parseTerabytes(s string) (uint64, bool) {
	for unit, factor := range map[string]uint64{"t": 1000, "tb": 1024} {
		if digits, ok := strings.CutSuffix(strings.ToLower(s), unit); ok && digits != "" {
			n, ok := parseSize(digits + "g" + unit[1:])
			return min(n, math.MaxUint64/factor) * factor, ok
		}
	}
	return 0, false
}

var units = map[string]uint64{
	"": 1, "b": 1,
	"k": 1000, "kb": 1 << 10,
	"m": 1000 * 1000, "mb": 1 << 20,
	"g": 1000 * 1000 * 1000, "gb": 1 << 30,
}
