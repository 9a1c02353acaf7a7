package command

import (
	"fmt"
	"strings"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// redisCommands lists the commands of Redis 7.2, with subcommands after a colon. Source: COMMAND
// LIST.
const redisCommands = `
acl:cat,deluser,dryrun,genpass,getuser,help,list,load,log,save,setuser,users,whoami append asking auth bgrewriteaof bgsave bitcount bitfield
bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin
client:caching,getname,getredir,help,id,info,kill,list,no-evict,no-touch,pause,reply,setinfo,setname,tracking,trackinginfo,unblock,unpause
cluster:addslots,addslotsrange,bumpepoch,count-failure-reports,countkeysinslot,delslots,delslotsrange,failover,flushslots,forget,getkeysinslot,help,info,keyslot,links,meet,myid,myshardid,nodes,replicas,replicate,reset,saveconfig,set-config-epoch,setslot,shards,slaves,slots
command:count,docs,getkeys,getkeysandflags,help,info,list config:get,help,resetstat,rewrite,set copy dbsize debug decr decrby del discard dump echo
eval eval_ro evalsha evalsha_ro exec exists expire expireat expiretime failover fcall fcall_ro flushall flushdb
function:delete,dump,flush,help,kill,list,load,restore,stats geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
georadiusbymember_ro geosearch geosearchstore get getbit getdel getex getrange getset hdel hello hexists hget hgetall hincrby hincrbyfloat hkeys hlen
hmget hmset hrandfield hscan hset hsetnx hstrlen hvals incr incrby incrbyfloat info keys lastsave
latency:doctor,graph,help,histogram,history,latest,reset lcs lindex linsert llen lmove lmpop lolwut lpop lpos lpush lpushx lrange lrem lset ltrim
memory:doctor,help,malloc-stats,purge,stats,usage mget migrate module:help,list,load,loadex,unload monitor move mset msetnx multi
object:encoding,freq,help,idletime,refcount persist pexpire pexpireat pexpiretime pfadd pfcount pfdebug pfmerge pfselftest ping psetex psubscribe
psync pttl publish pubsub:channels,help,numpat,numsub,shardchannels,shardnumsub punsubscribe quit randomkey readonly readwrite rename renamenx
replconf replicaof reset restore restore-asking role rpop rpoplpush rpush rpushx sadd save scan scard script:debug,exists,flush,help,kill,load sdiff
sdiffstore select set setbit setex setnx setrange shutdown sinter sintercard sinterstore sismember slaveof slowlog:get,help,len,reset smembers
smismember smove sort sort_ro spop spublish srandmember srem sscan ssubscribe strlen subscribe substr sunion sunionstore sunsubscribe swapdb sync time
touch ttl type unlink unsubscribe unwatch wait waitaof watch xack xadd xautoclaim xclaim xdel
xgroup:create,createconsumer,delconsumer,destroy,help,setid xinfo:consumers,groups,help,stream xlen xpending xrange xread xreadgroup xrevrange xsetid
xtrim zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex
zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore
zunion zunionstore`

// laterCommands lists, in the same format, commands that later releases of Redis and Valkey have
// added. Source: their release notes.
const laterCommands = `
ft._aliasaddifnx ft._aliasdelifx ft._alterifnx ft._createifnx ft._dropifx ft._dropindexifx ft.synadd
bless cluster:syncslots trimslots ts.nrange ts.nrevrange ts.querylabels ts.read
phget phmget phmset phpathscan phprefixes phset`

// alternatives gives an alternative to each unsupported command, or the reason why it is
// unsupported. An entry matches by command or container name.
var alternatives = []struct{ names, instead string }{
	{"module", "modules cannot be loaded or unloaded; `MODULE LIST` names those that are built in"},
	{"ft.synadd", "use `FT.SYNUPDATE`"},
	{"ft._aliasaddifnx ft._aliasdelifx ft._alterifnx ft._createifnx ft._dropifx ft._dropindexifx", "these are internal commands of Redis; use the public ones"},
	{"ts.nrange ts.nrevrange ts.querylabels ts.read", "use `TS.RANGE` or `TS.MRANGE` for samples, and `TS.MGET WITHLABELS` for labels"},
	{"script", "there is no script debugger"},
	{"cluster|syncslots trimslots", "slots move with `CLUSTER MIGRATESLOTS`, which deletes their keys from the source; `CLUSTER TRIMSLOTS` deletes stray keys"},
	{"bless", "single keys cannot be exempted from eviction"},
	{"phget phmget phmset phpathscan phprefixes phset", "there is no path hash type"},
}

func (t *Table) indexUnsupported() {
	t.unsupported = make(map[string]bool)
	for word := range strings.FieldsSeq(redisCommands + laterCommands) {
		name, subs, _ := strings.Cut(word, ":")
		row := t.byName[name]
		if row == nil {
			t.unsupported[name] = true
			continue
		}
		for sub := range strings.SplitSeq(subs, ",") {
			if sub != "" && row.subs[sub] == nil {
				t.unsupported[name+"|"+sub] = true
			}
		}
	}
}

// Unsupported calls fn, in unspecified order, for each Redis command that Cairn does not support,
// with its alternative, if any.
func (t *Table) Unsupported(fn func(name, alternative string)) {
	for name := range t.unsupported {
		fn(name, alternativeTo(name))
	}
}

func alternativeTo(name string) string {
	container, _, _ := strings.Cut(name, "|")
	for _, r := range alternatives {
		for of := range strings.FieldsSeq(r.names) {
			if of == name || of == container {
				return r.instead
			}
		}
	}
	return ""
}

// unsupportedNote returns the text to append to an error for a Redis command that Cairn does not
// support, or "" for any other name.
func (t *Table) unsupportedNote(name string) string {
	name = strings.ToLower(name)
	if !t.unsupported[name] {
		return ""
	}
	text := ", which Cairn does not support yet"
	if alternative := alternativeTo(name); alternative != "" {
		text += ": " + alternative
	}
	return text
}

// maxQuoted is the maximum number of bytes of an unknown command that an error reply quotes.
const maxQuoted = 128

// UnknownCommand returns the error reply for an unknown command or subcommand. Clients match the
// start of this text.
func (t *Table) UnknownCommand(args [][]byte, container *Command) string {
	if container != nil {
		name := string(resp.CString(args[1]))
		return fmt.Sprintf("ERR unknown subcommand '%s'%s. Try %s HELP.", name[:min(len(name), maxQuoted)],
			t.unsupportedNote(container.Name+"|"+name), strings.ToUpper(container.Name))
	}
	name := string(resp.CString(args[0]))
	if text := t.unsupportedNote(name); text != "" {
		return "ERR unknown command '" + name + "'" + text
	}
	var quoted strings.Builder
	for _, a := range args[1:] {
		if quoted.Len() >= maxQuoted {
			break
		}
		a = resp.CString(a)
		fmt.Fprintf(&quoted, "'%s' ", a[:min(len(a), maxQuoted-quoted.Len())])
	}
	return fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s", name[:min(len(name), maxQuoted)], quoted.String())
}

// UnknownCommandIn is like UnknownCommand, with the text of the given Redis version.
func (t *Table) UnknownCommandIn(v config.Version, args [][]byte, container *Command) string {
	text := t.UnknownCommand(args, container)
	if v >= config.Redis86 {
		return strings.TrimSuffix(text, ", with args beginning with: ")
	}
	return text
}
