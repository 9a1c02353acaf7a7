package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
)

// memoryWorkload is a line of a file in testdata/memory, whose README describes the format.
type memoryWorkload struct {
	text                  string
	short, once, tooLarge bool
}

// readMemoryWorkloads returns the workloads in a file that apply to this test run.
func readMemoryWorkloads(t *testing.T, name string) (list []memoryWorkload) {
	text, err := os.ReadFile("testdata/memory/" + name + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if w := (memoryWorkload{text: strings.TrimSpace(line)}); w.text != "" && w.text[0] != '#' {
			w.text, w.short = strings.CutPrefix(w.text, "! ")
			w.text, w.once = strings.CutPrefix(w.text, "1 ")
			w.text, w.tooLarge = strings.CutPrefix(w.text, "? ")
			if w.short || soak.Enabled {
				list = append(list, w)
			}
		}
	}
	return list
}

// memoryData expands the placeholders of workloads. Arguments are generated as they are sent,
// because the arguments of all clients together would take too much memory.
type memoryData struct {
	memory  int
	value   string
	text    string
	payload string
	target  string             // a port
	cursors [memoryClients]int // the last integer in each client's latest reply
}

const (
	memoryClients = 50
	nameBytes     = 1000
	vocabulary    = 20_000
)

func newMemoryData(memory int) *memoryData {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
	value, rng := make([]byte, max(4<<20, memory/128)), rand.New(rand.NewPCG(1, 2))
	for i := range value {
		value[i] = letters[rng.IntN(len(letters))]
	}
	var text []byte
	for len(text) < len(value)/4 {
		text = fmt.Appendf(text, "w%d ", rng.IntN(1+rng.IntN(vocabulary)))
	}
	return &memoryData{memory: memory, value: string(value), text: string(text)}
}

// expand returns the number of groups of arguments that a word stands for, and a function that
// returns each group.
func (d *memoryData) expand(word string, client int) (groups int, group func(i int) []string) {
	n, numbers := len(d.value)/nameBytes, len(d.value)/256
	key := func(i int) string { return fmt.Sprintf("key:%d:%d", client, i) }
	name := func(i int) string { return (key(i) + d.value[i*nameBytes:][:nameBytes])[:nameBytes] }
	switch word {
	case "NAMES":
		return n, func(i int) []string { return []string{name(i)} }
	case "KEYS":
		return n, func(i int) []string { return []string{key(i)} }
	case "PAIRS":
		return n, func(i int) []string { return []string{key(i), name(i)} }
	case "SCORED":
		return n / 2, func(i int) []string { return []string{strconv.Itoa(i), name(i)} }
	case "COUNTED":
		return n, func(i int) []string { return []string{name(i), "1"} }
	case "PLACES":
		return n / 2, func(i int) []string { return []string{strconv.Itoa(i % 20), strconv.Itoa(i % 23), name(i)} }
	case "NUMBERS":
		return numbers, func(i int) []string { return []string{strconv.Itoa(i)} }
	case "SAMPLES":
		return numbers / 2, func(i int) []string { return []string{"series:" + strconv.Itoa(client), strconv.Itoa(i + 1), "1.5"} }
	}
	return 1, func(int) []string {
		switch word {
		case "VALUE":
			return []string{d.value}
		case "TEXT":
			return []string{d.text}
		case "QUERY":
			return []string{strings.Join(strings.Fields(d.text[:12_000]), "|")}
		case "LINE":
			return []string{d.text[rand.IntN(len(d.text)-nameBytes):][:nameBytes/5]}
		case "NAME":
			return []string{d.value[rand.IntN(len(d.value)-nameBytes):][:nameBytes]}
		case "PAGE":
			return []string{d.value[rand.IntN(len(d.value)/2):][:len(d.value)/64]}
		case "VECTOR":
			return []string{randomVector(32)}
		case "LONGVECTOR":
			return []string{randomVector(1 << 15)}
		case "CURSOR":
			return []string{strconv.Itoa(d.cursors[client])}
		case "PROGRAM":
			return []string{fmt.Sprintf("local n = %d\n%s", client, strings.Repeat("n = n + 1\n", 50_000))}
		case "LIBRARY":
			return []string{fmt.Sprintf(`#!lua name=l%d
				local kept = {}
				redis.register_function('keep%[1]d', function(_, args) kept[#kept+1] = args[1] end)
				local function unused(n) %s end`, client, strings.Repeat("n = n + 1\n", 10_000))}
		case "GREEDY":
			return []string{"#!lua name=greedy\nlocal s = 'x' while true do s = s .. s end"}
		case "EMPTY":
			return []string{""}
		case "TARGET":
			return []string{d.target}
		case "HUGE":
			return []string{strings.Repeat("x", d.memory/2)}
		case "PAYLOAD":
			return []string{d.payload}
		case "DOCUMENT":
			names := make([]string, n)
			for i := range names {
				names[i] = name(i)
			}
			return []string{`["` + strings.Join(names, `","`) + `"]`}
		case "N", "-N":
			return []string{strings.Replace(word, "N", strconv.Itoa(n), 1)}
		case "ALL", "-ALL":
			return []string{strings.Replace(word, "ALL", strconv.Itoa(memoryClients*n), 1)}
		}
		return []string{strings.NewReplacer("@", strconv.Itoa(client), "~", " ", "%", "@").Replace(word)}
	}
}

func randomVector(dim int) string {
	blob := make([]byte, 0, 4*dim)
	for range dim {
		blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(rand.Float32()))
	}
	return string(blob)
}

// do sends a command once, or N times if it has the prefix "Nx ". It returns the first error in a
// reply, if any.
func (d *memoryData) do(c *wire.Conn, command string, client int) (err error) {
	var times int
	if _, err := fmt.Sscanf(command, "%dx ", &times); err != nil {
		return d.send(c, command, client)
	}
	_, command, _ = strings.Cut(command, " ")
	for i := 0; i < times && err == nil; i++ {
		err = d.send(c, strings.ReplaceAll(command, "#", strconv.Itoa(i)), client)
	}
	return err
}

// send sends one command and discards its reply.
func (d *memoryData) send(c *wire.Conn, command string, client int) error {
	words, count := strings.Fields(command), 0
	for _, word := range words {
		groups, group := d.expand(word, client)
		if count++; groups > 1 {
			count += groups*len(group(0)) - 1
		}
	}
	c.Begin(count)
	for _, word := range words {
		groups, group := d.expand(word, client)
		for i := range groups {
			if err := c.SendArgs(group(i)...); err != nil {
				return err
			}
		}
	}
	if err := c.Flush(); err != nil {
		return err
	}
	return discardReply(c.Reader(), &d.cursors[client])
}

// discardReply reads a RESP2 reply and retains only its last integer.
func discardReply(r *bufio.Reader, integer *int) (first error) {
	for values := 1; values > 0; values-- {
		line, err := r.ReadSlice('\n')
		if err != nil {
			return err
		}
		text := string(bytes.TrimSpace(line[1:]))
		n, _ := strconv.Atoi(text)
		switch {
		case line[0] == '-':
			first = cmp.Or[error](first, wire.ReplyError(text))
		case line[0] == ':':
			*integer = n
		case line[0] == '*':
			values += max(n, 0)
		case line[0] == '$' && n >= 0:
			if _, err := r.Discard(n + 2); err != nil {
				return err
			}
		}
	}
	return first
}
