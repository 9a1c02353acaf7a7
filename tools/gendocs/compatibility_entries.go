package main

// entries has one entry for each command that is not Cairn's own. A command counts as compared
// only if a test checks Cairn's replies against those of a real server. There are no wildcards, so
// that a new command cannot inherit a claim.
var entries = map[comparison]string{
	comparedWithRedis: `
		append decr decrby delex digest get getdel getex getrange getset incr incrby incrbyfloat
		increx lcs mget mset msetex msetnx psetex set setex setnx setrange strlen substr
		bitcount bitfield bitfield_ro bitop bitpos getbit setbit
		blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush
		lpushx lrange lrem lset ltrim rpop rpoplpush rpush rpushx
		hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby
		hincrbyfloat hkeys hlen hmget hmset hpersist hpexpire hpexpireat hpexpiretime hpttl
		hrandfield hscan hset hsetex hsetnx hstrlen httl hvals
		sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember
		smove spop srandmember srem sscan sunion sunionstore
		bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard
		zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex
		zrangebyscore zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore
		zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore
		vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vrem vsetattr vsim
		arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget
		armset arnext arop arring arscan arseek arset
		xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xgroup|create
		xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|help xgroup|setid
		xidmprecord xinfo|consumers xinfo|groups xinfo|help xinfo|stream xlen xnack xpending
		xrange xread xreadgroup xrevrange xsetid xtrim
		pfadd pfcount pfdebug pfmerge pfselftest
		geoadd geodist geohash geopos georadius georadius_ro georadiusbymember
		georadiusbymember_ro geosearch geosearchstore
		copy del dump exists expire expireat expiretime keys migrate move object|encoding
		object|freq object|help object|idletime object|refcount persist pexpire pexpireat
		pexpiretime pttl randomkey rename renamenx restore scan sort sort_ro touch ttl type unlink
		wait waitaof
		discard exec multi unwatch watch
		auth client|caching client|getname client|getredir client|help client|id client|info
		client|kill client|list client|no-evict client|no-touch client|pause client|reply
		client|setinfo client|setname client|tracking client|trackinginfo client|unblock
		client|unpause echo hello ping quit reset select
		acl|deluser acl|dryrun acl|getuser acl|list acl|log acl|setuser command command|count
		command|docs command|getkeys command|getkeysandflags command|help command|info
		command|list config|get config|help config|resetstat config|set dbsize debug failover
		flushall flushdb hotkeys|reset hotkeys|stop info lastsave latency|help latency|history
		latency|latest latency|reset lolwut memory|help memory|purge memory|stats memory|usage
		monitor replicaof role save shutdown slaveof slowlog|get slowlog|help slowlog|len
		slowlog|reset swapdb time
		asking cluster|addslots cluster|addslotsrange cluster|bumpepoch
		cluster|count-failure-reports cluster|countkeysinslot cluster|delslots
		cluster|delslotsrange cluster|failover cluster|flushslots cluster|forget
		cluster|getkeysinslot cluster|info cluster|keyslot cluster|links cluster|meet cluster|myid
		cluster|nodes cluster|replicas cluster|replicate cluster|reset cluster|saveconfig
		cluster|set-config-epoch cluster|setslot cluster|shards cluster|slaves cluster|slots
		readonly readwrite
		psubscribe publish pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels
		pubsub|shardnumsub punsubscribe spublish ssubscribe subscribe sunsubscribe unsubscribe
		eval eval_ro evalsha evalsha_ro fcall fcall_ro function|delete function|dump
		function|flush function|kill function|list function|load function|restore function|stats
		script|exists script|flush script|help script|kill script|load`,

	comparedWithValkey: `
		delifeq
		client|capa
		commandlog|get commandlog|len commandlog|reset
		script|show`,

	notCompared: `
		bitrangeintarray
		blmovem lmovem
		himport|discard himport|discardall himport|prepare himport|set
		saddex sdiffcard sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime
		spttl sttl sunioncard
		bzmove zmove zmovemember
		ts.add ts.alter ts.create ts.createrule ts.decrby ts.del ts.deleterule ts.get ts.incrby
		ts.info ts.madd ts.mget ts.mrange ts.mrevrange ts.queryindex ts.range ts.revrange
		bf.add bf.card bf.debug bf.exists bf.info bf.insert bf.loadchunk bf.madd bf.mexists
		bf.reserve bf.scandump
		cf.add cf.addnx cf.compact cf.count cf.debug cf.del cf.exists cf.info cf.insert cf.insertnx
		cf.loadchunk cf.mexists cf.reserve cf.scandump
		json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim
		json.clear json.debug|help json.debug|memory json.del json.forget json.get json.merge
		json.mget json.mset json.numincrby json.nummultby json.numpowby json.objkeys json.objlen
		json.resp json.set json.strappend json.strlen json.toggle json.type
		ft._list ft.add ft.aggregate ft.aliasadd ft.aliasdel ft.aliaslist ft.aliasupdate ft.alter
		ft.config|get ft.config|help ft.config|set ft.create ft.cursor|del ft.cursor|help
		ft.cursor|read ft.del ft.dictadd ft.dictdel ft.dictdump ft.drop ft.dropindex ft.explain
		ft.explaincli ft.get ft.hybrid ft.info ft.mget ft.profile ft.search ft.spellcheck
		ft.syndump ft.synupdate ft.tagvals
		ft.sugadd ft.sugdel ft.sugget ft.suglen
		cms.incrby cms.info cms.initbydim cms.initbyprob cms.merge cms.query
		topk.add topk.count topk.incrby topk.info topk.list topk.query topk.reserve
		tdigest.add tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.create tdigest.info
		tdigest.max tdigest.merge tdigest.min tdigest.quantile tdigest.rank tdigest.reset
		tdigest.revrank tdigest.trimmed_mean
		client|import-source
		acl|cat acl|genpass acl|help acl|load acl|save acl|users acl|whoami bgrewriteaof bgsave
		commandlog|help config|rewrite hotkeys|get hotkeys|help hotkeys|start latency|doctor
		latency|graph latency|histogram memory|doctor memory|malloc-stats module|help module|list
		psync replconf restore-asking sync
		cluster|cancelslotmigrations cluster|getslotmigrations cluster|help cluster|migrateslots
		cluster|flushslot cluster|migration cluster|myshardid cluster|slot-stats clusterscan
		pubsub|help
		function|help
		sentinel|ckquorum sentinel|get-master-addr-by-name sentinel|get-primary-addr-by-name
		sentinel|help sentinel|master sentinel|masters sentinel|myid sentinel|primaries
		sentinel|primary sentinel|replicas sentinel|sentinels sentinel|slaves`,
}

// describedElsewhere lists the differences that are not in differences.md, with the commands that
// they affect. The links are relative to docs/reference.
var describedElsewhere = []struct{ topic, link, commands string }{
	{"JSON", "json.md#differences-from-redis", `
		json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim
		json.clear json.debug|memory json.del json.forget json.get json.merge json.mget json.mset
		json.numincrby json.nummultby json.numpowby json.objkeys json.objlen json.resp json.set
		json.strappend json.strlen json.toggle json.type`},
	{"time series", "time-series.md#differences-from-redis", `
		dump ts.add ts.alter ts.create ts.createrule ts.decrby ts.incrby ts.info ts.mget ts.mrange
		ts.mrevrange ts.queryindex ts.range ts.revrange`},
	{"filters", "filters.md#limits-and-differences-from-redis", `
		bf.add bf.exists bf.insert bf.loadchunk bf.madd bf.mexists bf.reserve cf.add cf.addnx
		cf.compact cf.count cf.del cf.exists cf.insert cf.insertnx cf.loadchunk cf.mexists
		cf.reserve cf.scandump`},
	{"sketches", "sketches.md#differences-from-redis", `
		cms.incrby cms.initbydim cms.initbyprob cms.merge topk.add topk.incrby topk.reserve
		tdigest.add tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.create tdigest.info
		tdigest.merge tdigest.quantile tdigest.rank tdigest.reset tdigest.revrank
		tdigest.trimmed_mean`},
	{"arrays", "arrays.md#costs-and-limits", `
		argrep arinsert armset arring arset`},
	{"vector sets", "vector-sets.md#cost-and-limits", `
		vadd vrandmember vrange vsetattr vsim`},
	{"search commands", "search.md#differences-from-redis", `
		ft._list ft.add ft.config|get ft.config|set ft.dictadd ft.dictdel ft.dictdump ft.get
		ft.mget ft.search ft.spellcheck ft.syndump ft.tagvals`},
	{"SKIPINITIALSCAN", "search.md#dropping-an-index-with-its-keys", `
		ft.create ft.drop ft.dropindex`},
	{"schemas and queries", "search-queries.md#differences-from-redis", `
		ft.aggregate ft.hybrid ft.profile ft.search ft.alter ft.create ft.explain ft.explaincli
		ft.synupdate`},
	{"ranking", "search-results.md#differences-from-redis", `
		ft.aggregate ft.hybrid ft.profile ft.search`},
	{"aggregation", "search-aggregation.md#differences-from-redis", `
		ft.aggregate ft.cursor|read ft.hybrid ft.profile`},
	{"Raft group", "cluster.md#the-raft-group", `
		cluster|addslots cluster|addslotsrange cluster|forget cluster|info cluster|replicate
		cluster|reset`},
	{"failover", "cluster.md#failover", `
		cluster|failover cluster|replicate cluster|reset`},
}
