package rdb

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

const maxLen = 1 << 20

// payload returns the DUMP payload of a string.
func payload(s []byte) []byte { return appendFooter(appendString([]byte{kindString}, s), 0, Version) }

func TestChecksum(t *testing.T) {
	t.Parallel()
	if got := checksum([]byte("123456789")); got != 0xe9c6d914c4b8d9ca {
		t.Errorf("got %x", got)
	}
}

// TestLongChecksum compares the checksum of inputs of all lengths with a byte-by-byte computation.
func TestLongChecksum(t *testing.T) {
	text := make([]byte, 7*crcStripe+13)
	want := uint64(0)
	for i := range text {
		text[i] = byte(i*i>>3 ^ i)
		want = want>>8 ^ crcTables[0][byte(want)^text[i]]
		if n := i + 1; n%509 == 0 || n == len(text) {
			if got := checksum(text[:n]); got != want {
				t.Fatalf("%d bytes: got %x, want %x", n, got, want)
			}
		}
	}
}

// TestRedisPayloadInterop checks that Cairn and Redis can restore each other's payloads.
func TestRedisPayloadInterop(t *testing.T) {
	t.Parallel()
	redis, err := testnode.StartRedis(t).Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer redis.Close()
	random := make([]byte, 300)
	rng := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for i := range random {
		random[i] = byte(rng.IntN(4))
	}
	values := []string{"", "0", "-1", "127", "128", "-128", "-129", "32767", "32768", "-32769", "2147483647", "-2147483648",
		"2147483648", "012", "9223372036854775807", "hello", strings.Repeat("a", 63), strings.Repeat("a", 64), strings.Repeat("ab", 8191),
		strings.Repeat("abcdefgh", 2048), strings.Repeat("x", 100000), string(random), strings.Repeat(string(random), 200)}
	for _, value := range values {
		if _, err := redis.Must("RESTORE", "k", "0", string(payload([]byte(value))), "REPLACE"); err != nil {
			t.Errorf("Redis rejected %.40q: %v", value, err)
			continue
		}
		if got, _ := redis.Must("GET", "k"); got.Text != value {
			t.Errorf("Redis loaded %.40q, want %.40q", got.Text, value)
		}
		theirs, err := redis.Must("DUMP", "k")
		if err != nil {
			t.Fatal(err)
		}
		got, err := Load([]byte(theirs.Text), maxLen)
		if err != nil || string(got.String) != value {
			t.Errorf("got %.40q, %v; want %.40q as dumped by Redis", got.String, err, value)
		}
	}
}

func TestLoadRejectsCorruption(t *testing.T) {
	t.Parallel()
	good := payload([]byte("hello"))
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 1
		if _, err := Load(bad, maxLen); !errors.Is(err, ErrChecksum) {
			t.Errorf("byte %d flipped: got %v, want ErrChecksum", i, err)
		}
		if _, err := Load(good[:i], maxLen); !errors.Is(err, ErrChecksum) {
			t.Errorf("truncated at %d: got %v, want ErrChecksum", i, err)
		}
	}
	for _, version := range []uint16{redisVersion + 1, valkeyFirst - 1, valkeyVersion + 1} {
		if _, err := Load(appendFooter([]byte{kindString, 1, 'x'}, 0, version), maxLen); !errors.Is(err, ErrChecksum) {
			t.Errorf("version %d: %v", version, err)
		}
	}
}

func TestLoadRejectsBadValues(t *testing.T) {
	t.Parallel()
	for name, body := range map[string]string{
		"nothing":                    "",
		"no length":                  "\x00",
		"unknown type":               "\x08\x01x",
		"opcode":                     "\xff",
		"truncated string":           "\x00\x05abc",
		"huge length":                "\x00\x81\xff\xff\xff\xff\xff\xff\xff\xffx",
		"truncated length":           "\x00\x80\x00\x00",
		"unknown length":             "\x00\x82abc",
		"unknown encoding":           "\x00\xc4abc",
		"truncated integer":          "\x00\xc2ab",
		"empty LZF":                  "\x00\xc3\x00\x00",
		"LZF excessive expansion":    "\x00\xc3\x03\x80\x7f\xff\xff\xffabc",
		"LZF reference before start": "\x00\xc3\x03\x04\x20\x00\x00",
		"LZF truncated literal":      "\x00\xc3\x02\x04\x03a",
		"LZF truncated reference":    "\x00\xc3\x03\x04\x00a\x20",
		"LZF longer than stated":     "\x00\xc3\x03\x01\x01ab",
		"LZF shorter than stated":    "\x00\xc3\x03\x03\x01ab",
		"nested LZF":                 "\x00\xc3\xc3\x03abc",
	} {
		if v, err := Load(appendFooter([]byte(body), 0, Version), maxLen); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: %q, %v", name, v.String, err)
		}
	}
	if _, err := Load(payload(make([]byte, 100)), 99); !errors.Is(err, ErrFormat) {
		t.Errorf("value over the limit: got %v, want ErrFormat", err)
	}
}
