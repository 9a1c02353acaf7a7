package script

import (
	"math"

	"github.com/cairndb/cairn/server/internal/lua"
)

// mathLibrary returns the math library.
func (s *state) mathLibrary() *lua.Table {
	all := functions{
		"frexp":      mathFrexp,
		"max":        mathFold(func(best, x float64) bool { return x > best }),
		"min":        mathFold(func(best, x float64) bool { return x < best }),
		"modf":       mathModf,
		"random":     s.mathRandom,
		"randomseed": s.mathRandomSeed,
		// Unlike the functions below, abs clears the sign of a NaN.
		"abs": func(t *lua.Thread) int { return t.Return(lua.Number(math.Abs(t.CheckNumber(1)))) },
	}
	for name, f := range map[string]func(float64) float64{
		"ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": math.Exp, "log": math.Log, "log10": log10,
		"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
		"sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) },
		"rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		all[name] = func(t *lua.Thread) int {
			x := t.CheckNumber(1)
			return returnNumber(t, f(x), x, 0)
		}
	}
	for name, f := range map[string]func(x, y float64) float64{
		"atan2": math.Atan2, "fmod": math.Mod, "mod": math.Mod, "pow": lua.Pow,
		"ldexp": func(x, exponent float64) float64 { return math.Ldexp(x, int(int32(lua.ToInt64(exponent)))) },
	} {
		all[name] = func(t *lua.Thread) int {
			y := t.CheckNumber(2) // if both are invalid, Redis reports the second
			x := t.CheckNumber(1)
			return returnNumber(t, f(x, y), x, y)
		}
	}
	library := library(s.vm, all, nil)
	library.SetString("huge", lua.Number(math.Inf(1)))
	library.SetString("pi", lua.Number(math.Pi))
	return library
}

// returnNumber returns f, the result for the arguments x and y, to the script. As on x86, a NaN
// argument propagates with its sign, and any other NaN is negative.
func returnNumber(t *lua.Thread, f, x, y float64) int {
	switch {
	case !math.IsNaN(f):
	case math.IsNaN(x):
		f = x
	case math.IsNaN(y):
		f = y
	default:
		f = math.Copysign(f, -1)
	}
	return t.Return(lua.Number(f))
}

// log10 is exact for powers of ten, unlike math.Log10.
func log10(x float64) float64 {
	y := math.Log10(x)
	if integral := math.Round(y); math.Abs(integral) < 400 && math.Pow10(int(integral)) == x {
		return integral
	}
	return y
}

func mathFrexp(t *lua.Thread) int {
	fraction, exponent := math.Frexp(t.CheckNumber(1))
	return t.Return(lua.Number(fraction), lua.Number(float64(exponent)))
}

func mathModf(t *lua.Thread) int {
	x := t.CheckNumber(1)
	integral := math.Trunc(x)
	fraction := math.Copysign(x-integral, x)
	if math.IsInf(x, 0) {
		fraction = math.Copysign(0, x)
	}
	return t.Return(lua.Number(integral), lua.Number(fraction))
}

// mathFold returns a function that selects the best of its arguments, as math.max and math.min do.
func mathFold(better func(best, x float64) bool) lua.GoFunction {
	return func(t *lua.Thread) int {
		best := t.CheckNumber(1)
		for i := 2; i <= t.Top(); i++ {
			if x := t.CheckNumber(i); better(best, x) {
				best = x
			}
		}
		return t.Return(lua.Number(best))
	}
}

// lrand48 is the state of the generator that Redis uses for scripts. A seed produces the same
// sequence on every platform.
type lrand48 uint64

func seed48(seed int32) lrand48 { return lrand48(uint64(uint32(seed))<<16 | 0x330E) }

func (r *lrand48) next() float64 {
	const modulus = math.MaxInt32
	*r = (*r*0x5DEECE66D + 0xB) & (1<<48 - 1)
	return float64(uint64(*r>>17)%modulus) / modulus
}

func (s *state) mathRandomSeed(t *lua.Thread) int {
	s.random = seed48(int32(t.CheckInt(1)))
	return 0
}

func (s *state) mathRandom(t *lua.Thread) int {
	r := s.random.next()
	low, high := 1, 0
	switch t.Top() {
	case 0:
		return t.Return(lua.Number(r))
	case 1:
		high = checkInt32(t, 1)
	case 2:
		low, high = checkInt32(t, 1), checkInt32(t, 2)
	default:
		t.Errorf("wrong number of arguments")
	}
	if low > high {
		t.ArgError(t.Top(), "interval is empty")
	}
	return t.Return(lua.Number(math.Floor(r*float64(high-low+1)) + float64(low)))
}
