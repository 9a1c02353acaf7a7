package jsoncmd

import (
	"math"
	"math/big"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
)

// arithmetic is the operation of JSON.NUMINCRBY, JSON.NUMMULTBY or JSON.NUMPOWBY.
type arithmetic uint8

const (
	add arithmetic = iota
	multiply
	power
)

func (op arithmetic) run(r *request) error {
	p, err := r.openPath(2)
	if err != nil {
		return err
	}
	operand, err := r.parseOperand(3)
	switch {
	case err != nil:
		return err
	case !operand.Kind().IsNumber():
		return errOperand
	}
	last, err := r.update(p, 0, func(at json.Location, v json.Value) (json.Value, error) {
		if !v.Kind().IsNumber() {
			return json.Value{}, nil
		}
		result, err := op.apply(v, operand)
		if err != nil {
			return result, err
		}
		return result, r.doc.Set(at, result)
	})
	switch {
	case err != nil:
		return err
	case r.Out.Proto3:
		r.replyResults()
		return nil
	case !p.Legacy():
		r.text = appendResults(r.text[:0], r.matches)
	case last.Exists():
		r.text = json.Format{}.Append(r.text[:0], last, 0)
	default:
		return errNoNumber
	}
	r.Out.Bulk(r.text)
	return nil
}

// appendResults appends the results as a JSON array.
func appendResults(text []byte, matches []match) []byte {
	text = append(text, '[')
	for i := range matches {
		if i > 0 {
			text = append(text, ',')
		}
		if v := matches[i].result; v.Exists() {
			text = json.Format{}.Append(text, v, 0)
		} else {
			text = append(text, "null"...)
		}
	}
	return append(text, ']')
}

// apply returns an integer if both operands are integers, and otherwise a float.
func (op arithmetic) apply(a, b json.Value) (json.Value, error) {
	if a.Kind() != json.Float && b.Kind() != json.Float {
		return op.integers(a, b)
	}
	var f float64
	switch op {
	case add:
		f = a.Float() + b.Float()
	case multiply:
		f = a.Float() * b.Float()
	case power:
		f = math.Pow(a.Float(), b.Float())
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return json.Value{}, errNotFinite
	}
	return json.FloatValue(f), nil
}

// integers applies op to two integers without rounding. The result may exceed the range of int64
// only if an operand does.
func (op arithmetic) integers(a, b json.Value) (json.Value, error) {
	signed := a.Kind() == json.Int && b.Kind() == json.Int
	if sum := a.Int() + b.Int(); signed && op == add && (sum > a.Int()) == (b.Int() > 0) {
		return json.IntValue(sum), nil
	}
	x, y := bigInt(a), bigInt(b)
	switch op {
	case add:
		x.Add(x, y)
	case multiply:
		x.Mul(x, y)
	case power:
		if y.Sign() < 0 || x.BitLen() > 1 && b.Float() > 64 {
			return json.Value{}, errOverflow
		}
		x.Exp(x, y, nil)
	}
	switch {
	case x.IsInt64():
		return json.IntValue(x.Int64()), nil
	case x.IsUint64() && !signed:
		return json.UintValue(x.Uint64()), nil
	}
	return json.Value{}, errOverflow
}

func bigInt(v json.Value) *big.Int {
	if v.Kind() == json.Uint {
		return new(big.Int).SetUint64(v.Uint())
	}
	return big.NewInt(v.Int())
}

func toggle(r *request) error {
	p, err := r.openPath(2)
	if err != nil {
		return err
	}
	last, err := r.update(p, 0, func(at json.Location, v json.Value) (json.Value, error) {
		if v.Kind() != json.Bool {
			return json.Value{}, nil
		}
		result := json.IntValue(1)
		if v.Bool() {
			result = json.IntValue(0)
		}
		return result, r.doc.Set(at, json.BoolValue(!v.Bool()))
	})
	switch {
	case err != nil:
		return err
	case !p.Legacy():
		r.replyResults()
	case last.Exists():
		r.Out.BulkString(json.BoolValue(last.Int() == 1).String())
	default:
		return errNoBool
	}
	return nil
}

func strappend(r *request) error {
	if err := r.maxArgs(4); err != nil {
		return err
	}
	text := legacyRoot
	if len(r.Args) == 4 {
		text = r.Args[2]
	}
	p, err := jsonpath.Parse(text)
	if err == nil {
		err = r.open(1)
	}
	if err != nil {
		return err
	}
	suffix, err := r.parseOperand(len(r.Args) - 1)
	if err != nil {
		return err
	}
	return r.updateLengths(p, suffix.Len(), errNoString, func(at json.Location, v json.Value) (json.Value, error) {
		switch {
		case v.Kind() != json.String:
			return json.Value{}, nil
		case suffix.Kind() != json.String:
			return json.Value{}, wrongKind("string", suffix.Kind())
		}
		return length(v.Len() + suffix.Len()), r.doc.AppendString(at, suffix.Bytes())
	})
}
