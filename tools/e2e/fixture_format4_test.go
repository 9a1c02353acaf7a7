package e2e

import (
	"fmt"
	"path/filepath"
)

// This file defines the fixture of data format 4, which TestFixturesOfReleases checks.

var format4Path = filepath.Join("testdata", "releases", "format4.zip")

// format4Writes creates large values in round 0. Each write of a later round is logged as a delta.
func format4Writes(round int) []string {
	if round == 0 {
		return []string{
			"SET session " + numbered("%d,", 0, 2500), "SET text " + numbered("%d,", 0, 9000), "SETBIT bits 100000 1",
			"SETBIT bits 9000000 1", "PFADD visitors" + numbered(" v%d", 0, 5000),
			"HSET profile" + numbered(" field%d value-of-the-field", 0, 100), "RPUSH feed" + numbered(" a-long-list-element-%d", 0, 100),
			"ZADD board" + numbered(" %[1]d a-long-member-%[1]d", 0, 100),
		}
	}
	var writes []string
	for _, write := range []string{
		"PEXPIREAT session 410244480000%d", "APPEND session %d", "SETRANGE text 20000 round%d", "APPEND text %d",
		"SETBIT bits 5%d 1", "SETBIT bits %d000000 1", "BITFIELD bits INCRBY u16 800 %d", "PFADD visitors a%[1]d b%[1]d c%[1]d",
		"HINCRBY profile visits %d", "HSET profile field50 %d", "LPUSH feed %d", "RPOP feed %d", "ZINCRBY board 70 a-long-member-%d",
	} {
		writes = append(writes, fmt.Sprintf(write, round))
	}
	return writes
}

var format4Reads = []string{
	"GET session", "PEXPIRETIME session", "GET text", "GET bits", "GET visitors", "HGETALL profile", "LRANGE feed 0 -1",
	"ZRANGE board 0 -1 WITHSCORES",
}
