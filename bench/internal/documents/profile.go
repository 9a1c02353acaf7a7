package documents

import "strings"

// ProfileCommands returns the redis-benchmark command lines that represent these data types in the
// profile for profile-guided optimization. They must run in order, and need no other setup.
func ProfileCommands() [][]string {
	text, _ := orders(1024)
	return [][]string{
		{"JSON.SET", "doc:__rand_int__", "$", text},
		{"JSON.GET", "doc:__rand_int__"},
		{"BF.INSERT", "filter", "CAPACITY", "10000000", "ITEMS", "item:__rand_int__:__rand_int__"},
		{"TS.ADD", "series:__rand_int__", "*", "1", "ON_DUPLICATE", "LAST"},
		{"ARSET", "array", "__rand_int__", strings.Repeat("x", 100)},
		{"ARGET", "array", "__rand_int__"},
	}
}
