package stringcmd

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
	"github.com/cairndb/cairn/server/resp"
)

// increxOptions are the options of INCREX.
type increxOptions struct {
	types.Increment
	nx, xx  bool
	expire  int // index of the time argument, 0 for none
	unit    expiry.Unit
	persist bool
	enx     bool // ENX: set the expiry only if there is none
}

func parseIncrex(c *command.Ctx) (o increxOptions, ok bool) {
	for i := 2; i < len(c.Args); i++ {
		unit, times := expiry.ParseUnit(c, i)
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "nx") && !o.xx:
			o.nx = true
			continue
		case c.ArgIs(i, "xx") && !o.nx:
			o.xx = true
			continue
		case c.ArgIs(i, "saturate") && !o.Saturate:
			o.Saturate = true
			continue
		case c.ArgIs(i, "enx") && !o.enx && !o.persist:
			o.enx = true
			continue
		case c.ArgIs(i, "persist") && !o.persist && !o.enx && o.expire == 0:
			o.persist = true
			continue
		case (c.ArgIs(i, "byint") || c.ArgIs(i, "byfloat")) && more && o.By == nil:
			o.By, o.Float = c.Args[i+1], c.ArgIs(i, "byfloat")
			if !o.validNumber(c, "Increment", o.By) {
				return o, false
			}
			if o.Float && isInfinity(o.By) {
				c.Out.Error("ERR BYFLOAT increment cannot be Infinity")
				return o, false
			}
		case c.ArgIs(i, "lbound") && more && o.Low == nil:
			o.Low = c.Args[i+1]
		case c.ArgIs(i, "ubound") && more && o.High == nil:
			o.High = c.Args[i+1]
		case times && more && !o.persist && o.expire == 0:
			o.expire, o.unit = i+1, unit
		default:
			c.SyntaxError()
			return o, false
		}
		i++
	}
	if !o.validBounds(c) {
		return o, false
	}
	if o.enx && o.expire == 0 {
		c.Out.Error("ERR ENX flag requires an expiration")
		return o, false
	}
	return o, true
}

// validNumber replies with an error that names the argument if it is not of the increment's type.
func (o *increxOptions) validNumber(c *command.Ctx, name string, text []byte) (ok bool) {
	if o.Float {
		if _, ok = types.ParseLongDouble(text); !ok {
			c.Out.Error("ERR " + name + " is not a valid float")
		}
	} else if _, ok = types.ParseInt(text); !ok {
		c.Out.Error("ERR " + name + " is not an integer or out of range")
	}
	return ok
}

// validBounds replies with an error if a bound is invalid or the range is empty.
func (o *increxOptions) validBounds(c *command.Ctx) bool {
	if o.Low != nil && !o.validNumber(c, "LBOUND", o.Low) || o.High != nil && !o.validNumber(c, "UBOUND", o.High) {
		return false
	}
	// An integer range with one bound is never empty; a floating-point bound can be infinite.
	if o.Low != nil && o.High != nil || o.Float && (o.Low != nil || o.High != nil) {
		if _, err := o.Add(nil); errors.Is(err, types.ErrBounds) {
			c.Out.Error(resp.ErrBounds)
			return false
		}
	}
	return true
}

func isInfinity(text []byte) bool {
	f, ok := types.ParseLongDouble(text)
	return ok && f.IsInf()
}

// increx increments a number within bounds. A rejected increment changes nothing, not even the
// expiry.
func increx(c *command.Ctx) {
	o, ok := parseIncrex(c)
	if !ok {
		return
	}
	newExpiry := int64(0)
	if o.expire != 0 {
		if newExpiry, ok = expiry.ParseDeadline(c, o.expire, o.unit); !ok {
			return
		}
	}
	s, err := types.OpenString(c.Txn, c.Key(1))
	if err != nil {
		c.Fail(err)
		return
	}
	old, err := s.NumberText()
	if err != nil {
		c.Fail(err)
		return
	}
	skipped := o.nx && s.Exists() || o.xx && !s.Exists()
	if skipped {
		o.Increment = types.Increment{By: []byte("0"), Float: o.Float}
	}
	sum, err := o.Add(old)
	if err == nil && !skipped && !sum.Refused {
		err = o.store(c, sum, s.ExpireAt(), newExpiry)
	}
	switch {
	case errors.Is(err, types.ErrOverflow):
		c.Out.Error("ERR applied increment would overflow")
		return
	case errors.Is(err, types.ErrNaN) && isInfinity(old):
		c.Out.Error("ERR value cannot be Infinity")
		return
	case errors.Is(err, types.ErrNaN):
		c.Out.Error("ERR applied increment would be Infinity")
		return
	case err != nil:
		c.Fail(err)
		return
	}
	write := c.Out.Decimal
	if !o.Float {
		write = c.Out.Integer
	}
	c.Out.Array(2)
	write(sum.Value)
	write(sum.Added)
}

// store writes the sum. An expiry time in the past deletes the key immediately.
func (o *increxOptions) store(c *command.Ctx, sum types.IncrementResult, expiry, newExpiry int64) error {
	changes := o.persist && expiry != 0 || o.expire != 0 && !(o.enx && expiry != 0)
	if changes {
		expiry = newExpiry
	}
	if expiry != 0 && expiry <= c.Txn.ExpiryNow() {
		existed, err := c.Txn.Delete(c.Key(1))
		if existed {
			c.EmitExpiry(1, expiry)
		}
		return err
	}
	if err := o.Put(c.Txn, c.Key(1), sum, expiry); err != nil {
		return err
	}
	name := "incrby"
	if o.Float {
		name = "incrbyfloat"
	}
	c.Emit(engine.EventString, name, 1)
	if changes {
		c.EmitExpiry(1, expiry)
	}
	return nil
}
