package vectorsetcmd

import (
	"cmp"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/vectorset"
	"github.com/cairndb/cairn/server/command"
)

// addRequest holds the arguments of VADD.
type addRequest struct {
	config           vectorset.Config
	vector           []float32
	name, attributes []byte // attributes is nil without SETATTR
}

// parse replies with an error if the arguments are invalid.
func (r *addRequest) parse(c *command.Ctx) bool {
	rest, reduced, ok := c.Args[2:], int64(0), true
	if c.ArgIs(2, "reduce") {
		reduced, ok = types.ParseInt(rest[1])
		rest, ok = rest[2:], ok && reduced > 0
	}
	switch r.vector, rest = parseVector(rest); {
	case !ok || r.vector == nil || reduced > int64(len(r.vector)):
		c.Out.Error(errVector)
		return false
	case len(rest) == 0:
		c.WrongArity()
		return false
	}
	r.name, r.config = rest[0], vectorset.Config{Quantization: vectorset.Int8, Dim: len(r.vector), M: vectorset.DefaultM}
	if reduced > 0 {
		r.config.Dim, r.config.InputDim = int(reduced), len(r.vector)
	}
	for i := len(c.Args) - len(rest) + 1; i < len(c.Args) && ok; i++ {
		switch more := i+1 < len(c.Args); {
		case c.ArgIs(i, "cas"):
		case c.ArgIs(i, "noquant"):
			r.config.Quantization = vectorset.Float32
		case c.ArgIs(i, "q8"):
			r.config.Quantization = vectorset.Int8
		case c.ArgIs(i, "bin"):
			r.config.Quantization = vectorset.Binary
		case more && c.ArgIs(i, "ef"):
			i++
			_, ok = c.IntArgInRange(i, 1, maxEF, "ERR invalid EF")
		case more && c.ArgIs(i, "m"):
			i++
			var m int64
			m, ok = c.IntArgInRange(i, vectorset.MinM, vectorset.MaxM, "ERR invalid M")
			r.config.M = int(m)
		case more && c.ArgIs(i, "setattr"):
			i++
			if r.attributes = c.Args[i]; r.attributes == nil {
				r.attributes = []byte{}
			}
		default:
			c.Out.Error("ERR invalid option after element")
			return false
		}
	}
	return ok
}

// mismatch returns the error reply if a request's configuration is not that of the existing set.
func mismatch(requested, have vectorset.Config) string {
	switch {
	case requested.Quantization != have.Quantization:
		return "ERR asked quantization mismatch with existing vector set"
	case requested.M != have.M:
		return "ERR asked M value mismatch with existing vector set"
	case requested.InputDim != 0 && have.InputDim == 0 && requested.InputDim != have.Dim:
		return dimensionMismatch(requested.InputDim, have.Dim)
	case requested.InputDim != 0 && have.InputDim == 0:
		return "ERR cannot add projection to existing set without projection"
	case requested.Dim != have.Dim || requested.InputDim == 0 && have.InputDim != 0:
		return dimensionMismatch(cmp.Or(requested.InputDim, requested.Dim), have.Dim)
	case requested.InputDim != have.InputDim:
		return inputMismatch(requested.InputDim, have.InputDim)
	}
	return ""
}

func vadd(c *command.Ctx) {
	var r addRequest
	if !r.parse(c) || moveToWorker(c, int64(r.config.Dim)*int64(r.config.InputDim)) {
		return
	}
	s, ok := openToWrite(c)
	if !ok {
		return
	}
	var err error
	if !s.Exists() {
		err = s.Create(r.config)
	} else if text := mismatch(r.config, s.Config); text != "" {
		c.Out.Error(text)
		return
	}
	if err == nil && s.InputDim != 0 {
		r.vector, err = s.Project(r.vector)
	}
	added := false
	if err == nil {
		added, err = s.Add(r.name, r.vector, r.attributes)
	}
	replyBool(c, added, err)
}

func replyBool(c *command.Ctx, reply bool, err error) {
	if err != nil {
		fail(c, err)
		return
	}
	c.Out.Bool(reply)
}

func vrem(c *command.Ctx) {
	if s, ok := openToWrite(c); ok {
		found, err := s.Remove(c.Args[2])
		replyBool(c, found, err)
	}
}

func vsetattr(c *command.Ctx) {
	if s, ok := open(c); ok {
		found, err := s.SetAttributes(c.Args[2], c.Args[3])
		replyBool(c, found, err)
	}
}
