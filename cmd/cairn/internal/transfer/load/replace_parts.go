package load

import "strconv"

// Limits of a part, unless it is a single command.
const (
	partBytes = 1 << 20
	partArgs  = 8192
)

// valueParts groups the commands that rebuild a key into parts.
type valueParts struct {
	key      string
	commands int      // all that the source has yielded
	deletion []string // the first command, if it deletes the key; it belongs to no part

	part        [][]string // the commands that have not been sent
	bytes, args int        // their size
	id          int64      // of the staging key after the last part that was sent; 0 before the first
}

// add appends a command. If the current part is full, it first calls send and starts a new part.
func (v *valueParts) add(args []string, send func() error) error {
	if v.commands++; v.commands == 1 && hasOption([]string{"DEL", "UNLINK"}, args[0]) {
		v.deletion = args
		return nil
	}
	size := (&sentCommand{args: args}).bytes()
	if len(v.part) > 0 && (v.bytes+size > partBytes || v.args+len(args) > partArgs) {
		if err := send(); err != nil {
			return err
		}
		v.part, v.bytes, v.args = nil, 0, 0
	}
	v.part, v.bytes, v.args = append(v.part, args), v.bytes+size, v.args+len(args)
	return nil
}

// soleCommand returns the only command of a complete value if it is atomic by itself, or nil.
func (v *valueParts) soleCommand() []string {
	if v.commands != 1 {
		return nil
	}
	if v.deletion == nil && replacesKeys(v.part[0][0], v.part[0]) {
		return v.part[0]
	}
	return v.deletion // of an empty collection
}

// request returns the replaceCommand that applies the current part, and stores the result in the
// staging key with the ID to, or for 0 in the key.
func (v *valueParts) request(to int64) []string {
	args := make([]string, 0, replaceHeader+len(v.part)+v.args+1) // with space for existedOption
	args = append(args, replaceCommand, v.key, strconv.FormatInt(v.id, 10), strconv.FormatInt(to, 10))
	for _, command := range v.part {
		args = append(append(args, strconv.Itoa(len(command))), command...)
	}
	if to != 0 {
		v.id = to
	}
	return args
}

// offlineWriter converts replacements to commands for an Input. A resumed load must get the same
// commands, and stages one value at a time, so the IDs of each value start at 1.
type offlineWriter struct {
	yield func(db int, args []string) error
	db    int
	value *valueParts // the key that is being replaced, or nil
}

func (w *offlineWriter) write(args []string) error {
	v := w.value
	if v == nil {
		return w.yield(w.db, args)
	}
	return v.add(args, func() error { return w.yield(w.db, v.request(v.id+1)) })
}

// boundary handles a record for which isBoundary is true. An aborted value needs no cleanup,
// because its error ends the load.
func (w *offlineWriter) boundary(args []string) error {
	v := w.value
	w.value = nil
	switch {
	case args[0] == beginRecord:
		w.value = &valueParts{key: args[1]}
		return nil
	case args[0] == abortRecord || v == nil || v.commands == 0:
		return nil
	case v.soleCommand() != nil:
		return w.write(v.soleCommand())
	}
	return w.write(v.request(0))
}
