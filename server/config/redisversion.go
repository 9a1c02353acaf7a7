package config

import (
	"errors"
	"fmt"
	"strings"
)

// DefaultRedisVersion is the default of redis-version.
const DefaultRedisVersion = "7.2.4"

// Version is a Redis release, encoded like Lua's REDIS_VERSION_NUM with one byte for each part.
type Version uint32

// The releases whose behavior Cairn distinguishes.
const (
	Redis72 Version = 7<<16 | 2<<8
	Redis8  Version = 8 << 16
	Redis82 Version = 8<<16 | 2<<8
	Redis86 Version = 8<<16 | 6<<8
	Redis88 Version = 8<<16 | 8<<8
)

var errVersion = errors.New("argument must be a version such as 8.8.0: three numbers up to 255, the first at least 1")

// ParseVersion parses major.minor.patch.
func ParseVersion(text string) (v Version, err error) {
	parts := strings.SplitN(text, ".", 4)
	if len(parts) != 3 || parts[0] == "0" {
		return 0, errVersion
	}
	for _, part := range parts {
		n, ok := parseInt(part)
		if !ok || n < 0 || n > 255 {
			return 0, errVersion
		}
		v = v<<8 | Version(n)
	}
	return v, nil
}

// Parts returns the three numbers of the version.
func (v Version) Parts() (major, minor, patch int) {
	return int(v >> 16), int(v >> 8 & 0xff), int(v & 0xff)
}

func (v Version) String() string {
	major, minor, patch := v.Parts()
	return fmt.Sprintf("%d.%d.%d", major, minor, patch)
}

func parseRedisVersion(args []string, _ value) (value, error) {
	if len(args) != 1 {
		return value{}, errArgs
	}
	v, err := ParseVersion(args[0])
	return value{text: v.String(), num: int64(v)}, err
}

var redisVersion = intOf("redis-version")

// RedisVersion returns the Redis version that the node reports and follows.
func (c *Config) RedisVersion() Version { return Version(redisVersion.of(c)) }
