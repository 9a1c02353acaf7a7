package handlers_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// userRules are the rules from which random users are built. Some are invalid.
var userRules = strings.Fields(`on on off nopass resetpass >one >two <one >one <nothing #zz sanitize-payload skip-sanitize-payload reset clearselectors
	~* ~a* ~a* ~b ~user:* ~[ab]? ~k\* %R~a* %W~a* %RW~b %R~user:* %X~a %~a %RR~a ~ resetkeys allkeys
	&* &news &n* &[x resetchannels allchannels
	+@all +@all -@all allcommands nocommands +@read +@write -@read -@write -@string +@string -@dangerous -@admin +@keyspace -@fast +@pubsub +@nosuch +@
	+get +get +set +mget -get -set +del -del +config|get -config|set +config -config +config|nosuch +select|0 +select|1 -select|0 +config|get|x +nosuch + - -nosuch|x
	+publish +subscribe +psubscribe +eval +GET -Set +memory|usage +object +xgroup
	(~a*_+get) (+@write_~b_&news) (%R~user:*_+@read) (+nosuch) (~a*_~*_~b) (+@all_-@all_+set_~*) (on) () (+get nosuch`)

// databaseRules are the rules that only Valkey has.
var databaseRules = strings.Fields(`db=0 db=0 db=1 db=0,1 DB=1,0,2 db= db=-1 alldbs resetdbs (db=1_+@all_~*) (db=0_+get_~a*)`)

// userRequests are the requests that are checked against each user.
var userRequests = strings.Split(`GET a1|GET b|GET user:1|GET k*|SET a1 v|SET b v GET|SET user:1 v XX|MGET a1 b|MGET a1 a2 user:1|DEL b user:1|COPY a1 b|SMOVE a1 b x|RENAME a1 a2
BITFIELD a1 GET u8 0|BITFIELD a1 SET u8 0 1|BITFIELD_RO a1 GET u8 0|ZUNIONSTORE a1 2 b user:1|XREAD STREAMS a1 b 0 0|XREADGROUP GROUP g c STREAMS a1 >|XGROUP CREATE a1 g 0
SORT a1|SORT a1 STORE b|SORT_RO b|GEORADIUS a1 1 1 1 km|GEORADIUS a1 1 1 1 km STORE b|MEMORY USAGE a1|OBJECT ENCODING b|GETEX a1 EX 10|LMPOP 2 a1 b LEFT
PUBLISH news m|PUBLISH other m|SPUBLISH news m|SUBSCRIBE news nx|PSUBSCRIBE n*|PSUBSCRIBE news|SSUBSCRIBE [x|EVAL x 1 a1|EVAL x 2 a1 b|EVALSHA_RO x 1 b|FCALL f 1 a1
PING|SELECT 0|SELECT 1|SELECT 99|SWAPDB 0 1|FLUSHDB|CONFIG GET x|CONFIG SET x y|FLUSHALL|KEYS *|SCAN 0|DBSIZE|ACL WHOAMI|ACL LIST|AUTH x|INFO|MULTI|EXEC|CLIENT LIST|COMMAND COUNT|NOSUCH x|GET|CONFIG NOSUCH`, "|")

// sentByUsers are the requests that users actually send, so that denials appear in ACL LOG.
var sentByUsers = strings.Split(`GET a1|SET b v|MGET a1 b|DEL user:1|PUBLISH news m|PUBLISH other m|SELECT 1|SELECT 0|CONFIG GET port|AUTH u wrong|AUTH nobody x
EVAL return{redis.pcall('get',KEYS[1])} 1 a1|EVAL return{redis.pcall('publish','other','m')} 0|MULTI|GET b|SET a1 v|EXEC`, "|")

// aclPair sends the same commands to Cairn and to Redis.
type aclPair struct {
	*testing.T
	ours, theirs *wire.Conn
	seed         uint64
	rules        string
}

func (p *aclPair) both(args ...string) (got, want wire.Value) {
	p.Helper()
	got, err := p.ours.Do(args...)
	if err == nil {
		want, err = p.theirs.Do(args...)
	}
	if err != nil {
		p.Fatalf("%q: %v", args, err)
	}
	return got, want
}

// same compares the replies after normalizing them with show.
func (p *aclPair) same(show func(wire.Value) string, args ...string) {
	p.Helper()
	if got, want := p.both(args...); show(got) != show(want) {
		p.Fatalf("seed %d, a user with the rules %s\n%q\n got %s\nwant %s", p.seed, p.rules, args, show(got), show(want))
	}
}

// TestUsersMatchRedis applies random rules, many of them invalid, to random users. It compares
// their permissions, their descriptions, every error and the resulting ACL LOG with Redis.
func TestUsersMatchRedis(t *testing.T) {
	testnode.Parallel(t)
	t.Run("redis8", func(t *testing.T) { compareUsers(t, testnode.Redis8(t), userRules) })
	t.Run("valkey", func(t *testing.T) { compareUsers(t, testnode.Valkey(t), slices.Concat(userRules, databaseRules)) })
}

func compareUsers(t *testing.T, binary string, rules []string) {
	testnode.Parallel(t)
	redis := testnode.Start(t, testnode.RedisOptions(binary, t.TempDir()))
	server := startLive(t, "--login-max-wait", "0")
	dial := func() *wire.Conn {
		c, err := redis.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	root := &aclPair{T: t, ours: server.dial(), theirs: dial()}
	for round := range seeds.Cases(soak.Size(50, 150)) {
		root.seed = seeds.Next(t)
		r := rand.New(rand.NewPCG(root.seed, 2))
		root.rules = ""
		root.both("ACL", "DELUSER", "u")
		root.both("ACL", "SETUSER", "u", "on", "nopass")
		for range 1 + r.IntN(4) {
			args := []string{"ACL", "SETUSER", "u"}
			for range 1 + r.IntN(4) {
				args = append(args, strings.ReplaceAll(rules[r.IntN(len(rules))], "_", " "))
			}
			root.rules += fmt.Sprintf("%q ", args[3:])
			root.same(withoutSecretRule, args...)
		}
		root.same(described, "ACL", "GETUSER", "u")
		root.same(listed, "ACL", "LIST")
		for range 15 {
			request := strings.Fields(userRequests[r.IntN(len(userRequests))])
			if request[0] == "COPY" && strings.Contains(strings.ToLower(root.rules), "db") {
				continue // Valkey does not check the database that COPY reads from
			}
			root.same(wire.Value.String, append([]string{"ACL", "DRYRUN", "u"}, request...)...)
		}
		if round%5 != 0 {
			continue
		}
		root.both("ACL", "SETUSER", "u", "on", "nopass", "+auth")
		root.both("ACL", "LOG", "RESET")
		user := &aclPair{T: t, ours: server.dial(), theirs: dial(), seed: root.seed, rules: root.rules}
		user.both("AUTH", "u", "any")
		for range 10 {
			if args := strings.Fields(sentByUsers[r.IntN(len(sentByUsers))]); args[0] == "EVAL" || args[0] == "MULTI" {
				user.both(args...) // the servers word errors of scripts and of a nested MULTI differently
			} else {
				user.same(errorsOnly, args...)
			}
		}
		root.same(logged, "ACL", "LOG")
		user.ours.Close()
		user.theirs.Close()
	}
}

// secretRule matches the invalid rules in userRules that may contain a password, as Redis and as
// Cairn quote them.
var secretRule = regexp.MustCompile(`modifier '(?:(?:.* )?(?:[<>#]|nosuch)|.*\(redacted rule).*': `)

// withoutSecretRule normalizes the reply to ACL SETUSER.
func withoutSecretRule(v wire.Value) string {
	v.Text = secretRule.ReplaceAllString(v.Text, "modifier ...: ")
	return v.String()
}

// errorsOnly normalizes a reply so that only denials are compared.
func errorsOnly(v wire.Value) string {
	if v.IsError() {
		return v.Text
	}
	return ""
}

// described normalizes ACL GETUSER. It removes the command rules, whose effect is compared request
// by request, and Valkey's default rule for databases.
func described(v wire.Value) string { return withoutDefaults(v).String() }

func withoutDefaults(v wire.Value) wire.Value {
	var kept []wire.Value
	for i := 0; i+1 < len(v.Elems); i += 2 {
		switch v.Elems[i].Text {
		case "commands":
			v.Elems[i+1].Text = ""
		case "selectors":
			for j, s := range v.Elems[i+1].Elems {
				v.Elems[i+1].Elems[j] = withoutDefaults(s)
			}
		}
		if v.Elems[i+1].Text != "alldbs" {
			kept = append(kept, v.Elems[i:i+2]...)
		}
	}
	v.Elems = kept
	return v
}

// listed normalizes ACL LIST in the same way as described.
func listed(v wire.Value) string {
	var text strings.Builder
	for _, line := range v.Elems {
		for word := range strings.FieldsSeq(line.Text) {
			if word != "alldbs" && word[0] != '+' && word[0] != '-' {
				text.WriteString(word + " ")
			} else if word[len(word)-1] == ')' {
				text.WriteString(") ")
			}
		}
	}
	return text.String()
}

// logged normalizes ACL LOG by removing times and addresses.
func logged(v wire.Value) string {
	var text strings.Builder
	for _, entry := range v.Elems {
		for i := 0; i+1 < len(entry.Elems); i += 2 {
			switch name := entry.Elems[i].Text; name {
			case "count", "reason", "context", "object", "username":
				fmt.Fprintf(&text, "%s=%s ", name, entry.Elems[i+1].Text)
			case "client-info":
				_, cmd, _ := strings.Cut(entry.Elems[i+1].Text, " cmd=")
				cmd, _, _ = strings.Cut(cmd, " ")
				fmt.Fprintf(&text, "cmd=%s ", cmd)
			}
		}
		text.WriteByte('\n')
	}
	return text.String()
}
