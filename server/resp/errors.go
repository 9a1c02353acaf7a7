package resp

// Error replies shared by several commands. Where Redis 7.2 has the same error, the text matches.
const (
	ErrWrongType   = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrSyntax      = "ERR syntax error"
	ErrNotInt      = "ERR value is not an integer or out of range"
	ErrNotPositive = "ERR value is out of range, must be positive"
	ErrNotFloat    = "ERR value is not a valid float"
	ErrNoKey       = "ERR no such key"
	ErrNoScript    = "NOSCRIPT No matching script. Please use EVAL."
	ErrNoAuth      = "NOAUTH Authentication required."
	ErrCrossSlot   = "CROSSSLOT Keys in request don't hash to the same slot"
	ErrClusterOff  = "ERR This instance has cluster support disabled"
	ErrClusterDown = "CLUSTERDOWN The cluster is down"
	ErrOverflow    = "ERR increment or decrement would overflow"
	ErrNaN         = "ERR increment would produce NaN or Infinity"
	ErrBounds      = "ERR LBOUND can't be greater than UBOUND"
	ErrScoreNaN    = "ERR resulting score is not a number (NaN)"
	ErrTooLong     = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	ErrElement     = "ERR collection element exceeds the maximum size of 64 MiB"
	ErrTooLarge    = "ERR the command writes more than fits into one transaction"
	ErrOffset      = "ERR offset is out of range"
	ErrSameObject  = "ERR source and destination objects are the same"
	ErrDBRange     = "ERR DB index is out of range"
	ErrBusyKey     = "BUSYKEY Target key name already exists."
	ErrDumpSum     = "ERR DUMP payload version or checksum are wrong"
	ErrDumpFormat  = "ERR Bad data format"
	// ErrDumpTooLarge is for a value whose DUMP payload would be too large to restore.
	ErrDumpTooLarge = "ERR The payload would be longer than proto-max-bulk-len; CLUSTER MIGRATESLOTS moves values of any size"
	ErrCursor       = "ERR invalid cursor"
	ErrNotHLL       = "WRONGTYPE Key is not a valid HyperLogLog string value."
	ErrHLL          = "INVALIDOBJ Corrupted HLL object detected"
	ErrStreamID     = "ERR Invalid stream ID specified as stream command argument"
	ErrIDTooSmall   = "ERR The ID specified in XADD is equal or smaller than the target stream top item"
	ErrIDsUsed      = "ERR The stream has exhausted the last possible ID, unable to add more items"
	ErrBusyGroup    = "BUSYGROUP Consumer Group name already exists"

	// ErrOOM is the reply at maxdisk. Clients match its text, so it names maxmemory.
	ErrOOM = "OOM command not allowed when used memory > 'maxmemory'."

	ErrReadOnly = "READONLY You can't write against a read only replica."
	// ErrStandby is for the clients of a standby cluster, and ErrStaleWriter for a tool that has
	// copied to it.
	ErrStandby     = "READONLY This cluster is a standby: write to the active cluster"
	ErrStaleWriter = "READONLY This connection is not the current writer of a standby cluster"
	// ErrNotPrimary and ErrNoPrimary are for clients that are not cluster-aware, which look up the
	// primary again when they receive READONLY.
	ErrNotPrimary   = "READONLY This node is not the primary: use SENTINEL to find it"
	ErrNoPrimary    = "READONLY This node cannot serve as the primary now: use SENTINEL to find one"
	ErrNoShutdown   = "ERR No shutdown in progress."
	ErrNoReplicas   = "NOREPLICAS Not enough good replicas to write."
	ErrMasterDown   = "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
	ErrStale        = "MASTERDOWN The data may be older than replica-max-staleness allows."
	ErrStopping     = "LOADING The server is shutting down; the request was not executed"
	ErrLoading      = "LOADING Redis is loading the dataset in memory"
	ErrTimeoutRange = "ERR timeout is out of range"
	// ErrRoleChanged unblocks waiting clients when the node becomes a replica.
	ErrRoleChanged = "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
	ErrUnblocked   = "UNBLOCKED client unblocked via CLIENT UNBLOCK"
	// ErrOvertaken is for a delayed write of a client that has closed or half-closed its connection.
	ErrOvertaken = "ERR The write was not applied: its connection was closed, and a newer write to the key ran first."
	// ErrNotAcked is for writes that were applied on this node but may be lost in a failover.
	// MIGRATE compares another node's reply with this text, so it must not change.
	ErrNotAcked = "NOREPLICAS The write may or may not stand: fewer replicas than replication-acks asks for have acknowledged it in time."
	// ErrLagging is ErrNotAcked without replication-acks. MIGRATE must recognize it as uncertain.
	ErrLagging = ErrWriteUncertain + "an in-sync replica lags, and the Raft group has not removed it in time."
	// ErrNotInSync is the timeout of CAIRN.WAITSYNC.
	ErrNotInSync = "ERR an in-sync replica has neither caught up nor left the set in time"

	// ErrSubscribed follows the name of a command that a RESP2 connection cannot use while it is
	// subscribed.
	ErrSubscribed = ": only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	// ErrMonitoring is for key commands on a MONITOR connection, which Redis treats as a kind of
	// replica.
	ErrMonitoring     = "ERR Replica can't interact with the keyspace"
	ErrNotInMulti     = "ERR Command not allowed inside a transaction"
	ErrOtherDB        = "TRYAGAIN The slot is being migrated key by key and accepts no new keys outside database 0"
	ErrSlotsImporting = "TRYAGAIN A single database cannot be flushed while slots are being imported"
	ErrSlotMoving     = "TRYAGAIN The slot is being migrated to another node"
	ErrMixedExec      = "ERR commands that change the cluster's slots, nodes or settings, or this node's role, may wait for other nodes and cannot share a transaction with key commands"
	ErrTryAgain       = "TRYAGAIN Multiple keys request during rehashing of slot"
	ErrNodeStopping   = "CLUSTERDOWN This node is shutting down; the request was not executed"
	ErrSlotUnserved   = "CLUSTERDOWN Hash slot not served"
	ErrSuperseded     = "CLUSTERDOWN This node is superseded: the cluster was recovered without it. Connect to another node"
	ErrStoreMissing   = "CLUSTERDOWN This node has started without its store. Check that its volume is mounted, or see cairn cluster status"
	ErrReadsOnly      = "CLUSTERDOWN The cluster is down and only accepts read commands"
	ErrMaxClients     = "ERR max number of clients reached"
	// TooManyClients is the format of the error for CONFIG SET maxclients. Its argument is the
	// highest possible value.
	TooManyClients   = "The operating system is not able to handle the specified number of clients, try with %d"
	ErrProtectedMode = "DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user. " +
		"In this mode connections are only accepted from the loopback interface. " +
		"If you want to connect from external computers to Redis you may adopt one of the following solutions: " +
		"1) Just disable protected mode sending the command 'CONFIG SET protected-mode no' from the loopback interface by connecting to Redis from the same host the server is running, " +
		"however MAKE SURE Redis is not publicly accessible from internet if you do so. Use CONFIG REWRITE to make this change permanent. " +
		"2) Alternatively you can just disable the protected mode by editing the Redis configuration file, and setting the protected mode option to 'no', and then restarting the server. " +
		"3) If you started the server manually just for testing, restart it with the '--protected-mode no' option. " +
		"4) Setup a an authentication password for the default user. " +
		"NOTE: You only need to do one of the above things in order for the server to start accepting connections from the outside."

	// ErrInternal is the reply to a command whose handler failed because of a bug.
	ErrInternal = "ERR internal error: the command was not applied; see the server's log"

	// ErrNotWritten and ErrWriteUncertain are followed by the cause. MIGRATE matches another
	// node's reply against ErrWriteUncertain, so that text must not change.
	ErrNotWritten     = "MISCONF The write was not applied: "
	ErrWriteUncertain = "MISCONF The write may or may not stand: "
)
