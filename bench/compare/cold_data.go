package main

import (
	"math"
	"math/rand/v2"
	"strconv"
)

// Keys and values are pure functions of a record's number, so every reply can be checked without
// keeping the data in the client.

// scramble is the finalizer of SplitMix64, a bijection that spreads consecutive numbers.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

const coldKeyPrefix = "user:"

// coldKey names a record. The numbers are scrambled so that a load is not in key order for a store
// that sorts by name.
func coldKey(i int) string { return string(appendColdKey(make([]byte, 0, 32), i)) }

func appendColdKey(b []byte, i int) []byte {
	return strconv.AppendUint(append(b, coldKeyPrefix...), scramble(uint64(i)+1)>>2|1<<62, 36)
}

var (
	givenNames = []string{"ada", "bruno", "chiara", "dmitri", "elena", "farid", "grace", "hiroshi",
		"ingrid", "jamal", "katarzyna", "luis", "mei", "noah", "olga", "priya"}
	familyNames = []string{"anderson", "bianchi", "chen", "dubois", "eriksson", "fernandez", "gupta", "hoffmann",
		"ivanov", "johnson", "kowalski", "lee", "martins", "nakamura", "okafor", "petrov"}
	cities = []string{"Amsterdam", "Bangalore", "Chicago", "Dublin", "Istanbul", "Jakarta", "Lagos", "Lisbon",
		"Melbourne", "Montreal", "Osaka", "Santiago", "Seoul", "Stockholm", "Warsaw", "Zurich"}
	plans = []string{"free", "basic", "team", "enterprise"}
)

// coldValue returns a JSON document of about 210 bytes. Like a real one it has fixed field names,
// words from small vocabularies, numbers and a random token.
func coldValue(i, version int) string {
	return string(appendColdValue(make([]byte, 0, 256), i, version))
}

func appendColdValue(v []byte, i, version int) []byte {
	a := scramble(uint64(i)<<8 | uint64(version) + 1)
	b := scramble(a)
	given, family := givenNames[a&15], familyNames[a>>4&15]
	text := func(parts ...string) {
		for _, part := range parts {
			v = append(v, part...)
		}
	}
	number := func(name string, n uint64, base int) { v = strconv.AppendUint(append(v, name...), n, base) }
	number(`{"id":`, uint64(i), 10)
	text(`,"name":"`, given, " ", family, `","email":"`, given, ".", family)
	number("", a>>8&127, 10)
	text(`@example.com","city":"`, cities[a>>16&15], `","plan":"`, plans[a>>20&3])
	number(`","created":`, 1_600_000_000+a>>22&(1<<27-1), 10)
	number(`,"logins":`, a>>50&1023, 10)
	text(`,"verified":`, strconv.FormatBool(a>>63 == 0))
	number(`,"locale":"en-US","token":"`, b|1<<63, 16)
	text(`"}`)
	return v
}

// zipfian draws from [0, n) with an exponent below 1, which math/rand does not support. The method
// is that of Gray et al., "Quickly Generating Billion-Record Synthetic Databases".
type zipfian struct {
	n                int
	theta, zeta, eta float64
}

func newZipfian(n int, theta float64) *zipfian {
	z := &zipfian{n: n, theta: theta}
	for i := 1; i <= n; i++ {
		z.zeta += math.Pow(float64(i), -theta)
	}
	z.eta = (1 - math.Pow(2/float64(n), 1-theta)) / (1 - (1+math.Pow(2, -theta))/z.zeta)
	return z
}

// rank returns 0 most often.
func (z *zipfian) rank(rng *rand.Rand) int {
	switch u := rng.Float64(); {
	case u*z.zeta < 1:
		return 0
	case u*z.zeta < 1+math.Pow(2, -z.theta):
		return 1
	default:
		return min(int(float64(z.n)*math.Pow(z.eta*u-z.eta+1, 1/(1-z.theta))), z.n-1)
	}
}

// record maps ranks to records, so that hot records are not the ones that were loaded together.
func (z *zipfian) record(rng *rand.Rand) int {
	return int(scramble(uint64(z.rank(rng))+1) % uint64(z.n))
}
