package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// compareState compares all keys of the databases that a case may use.
func (c *comparison) compareState(index int) (*difference, error) {
	clear(c.sessions[:])
	if err := errors.Join(c.redis.dialAll(), c.cairn.dialAll()); err != nil {
		return nil, err
	}
	if c.cairn.cluster != nil {
		return c.compareCluster(index)
	}
	for db := range workload.Databases {
		steps := []step{command("SELECT", strconv.Itoa(db)), command("DBSIZE"), command("KEYS", "*"), {Kind: workload.Scan, Args: []string{"COUNT", "3"}}}
		if d, err := c.run(steps, index); d != nil || err != nil {
			return d, err
		}
		keys, err := c.redis.conns[0].Must("KEYS", "*")
		if err != nil {
			return nil, err
		}
		// A reset leaves no keys to compare.
		resets := c.resets
		if d, err := c.run(c.keySteps(keys.Strings()), index); d != nil || err != nil || c.resets > resets {
			return d, err
		}
		if d, err := c.checkRandomFields(keys.Strings(), index); d != nil || err != nil {
			return d, err
		}
		if d, err := c.checkRandomKey(keys.Strings(), index); d != nil || err != nil {
			return d, err
		}
	}
	return nil, nil
}

func command(args ...string) step { return step{Args: args} }

func (c *comparison) keySteps(keys []string) []step {
	var steps []step
	for _, k := range keys {
		steps = append(steps, command("TYPE", k), command("GET", k), command("PEXPIRETIME", k), command("OBJECT", "ENCODING", k),
			command("HGETALL", k), command("HLEN", k), command("LRANGE", k, "0", "-1"), command("ZRANGE", k, "0", "-1", "WITHSCORES"),
			command("SMEMBERS", k), command("SCARD", k), command("XINFO", "STREAM", k, "FULL", "COUNT", "0"), command("XRANGE", k, "-", "+"))
		if c.cairnIsOracle {
			steps = append(steps, command("DEBUG", "DIGEST-VALUE", k))
		}
		steps = append(steps, c.arraySteps(0, k)...)
		steps = append(steps, c.vectorSetSteps(k)...)
		if c.oracle != oracle.Redis7 {
			fields := workload.Fields()
			steps = append(steps, command(append([]string{"HPEXPIRETIME", k, "FIELDS", strconv.Itoa(len(fields))}, fields...)...))
		}
	}
	return steps
}

// checkRandomKey checks that RANDOMKEY returns an existing key, or null only if there are none.
func (c *comparison) checkRandomKey(keys []string, index int) (*difference, error) {
	if c.cairn.setup.namespace { // it is rejected
		return nil, nil
	}
	for range 5 {
		v, err := c.cairn.conns[0].Must("RANDOMKEY")
		if err != nil {
			return nil, err
		}
		if v.Null != (len(keys) == 0) || !v.Null && !slices.Contains(keys, v.Text) {
			return &difference{index, command("RANDOMKEY"), fmt.Sprintf("one of %q", keys), v.String()}, nil
		}
	}
	return nil, nil
}

// checkRandomFields checks that HRANDFIELD returns existing fields with their values, and no
// duplicates for a positive count.
func (c *comparison) checkRandomFields(keys []string, index int) (*difference, error) {
	for _, k := range keys {
		all, err := c.cairn.conns[0].Do("HGETALL", k)
		if err != nil || all.IsError() {
			if err != nil {
				return nil, err
			}
			continue // not a hash
		}
		fields := pairs(all)
		for _, count := range []string{"3", "-3"} {
			v, err := c.cairn.conns[0].Must("HRANDFIELD", k, count, "WITHVALUES")
			if err != nil {
				return nil, err
			}
			got := pairs(v)
			for f, value := range got {
				if !fields[f].Equal(value) {
					return &difference{index, command("HRANDFIELD", k, count), fmt.Sprintf("of %v", all), v.String()}, nil
				}
			}
			if count == "3" && len(got) != min(3, len(fields)) {
				return &difference{index, command("HRANDFIELD", k, count), fmt.Sprintf("of %v", all), v.String()}, nil
			}
		}
	}
	return nil, nil
}
