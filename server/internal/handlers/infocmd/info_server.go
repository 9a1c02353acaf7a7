package infocmd

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/node"
)

func infoServer(n *node.Node, w *infoWriter) {
	now := time.Now()
	up := now.Sub(n.Started)
	revision, dirty := buildRevision()
	executable, _ := os.Executable()
	w.field("redis_version", n.Config.RedisVersion().String())
	w.field("cairn_version", n.Version)
	w.field("redis_git_sha1", revision)
	w.flag("redis_git_dirty", dirty)
	w.field("redis_build_id", revision)
	if w.sentinel {
		w.field("redis_mode", "sentinel")
	} else {
		w.field("redis_mode", command.ModeName(n))
	}
	w.field("os", operatingSystem())
	w.field("arch_bits", 32<<(^uint(0)>>63))
	w.field("monotonic_clock", "POSIX clock_gettime")
	w.field("multiplexing_api", multiplexing)
	w.field("atomicvar_api", "sync/atomic")
	w.field("gcc_version", "0.0.0")
	w.field("go_version", strings.TrimPrefix(runtime.Version(), "go"))
	w.field("process_id", os.Getpid())
	w.field("process_supervised", "no")
	w.field("run_id", n.RunID)
	w.field("tcp_port", n.Config.Port())
	w.field("server_time_usec", now.UnixMicro())
	w.field("uptime_in_seconds", int64(up.Seconds()))
	w.field("uptime_in_days", int64(up.Hours()/24))
	w.field("hz", n.Config.HZ())
	w.field("configured_hz", n.Config.HZ())
	w.field("lru_clock", now.Unix()&(1<<24-1))
	w.field("executable", executable)
	w.field("config_file", n.Config.File())
	if n.Config.HasSecretFiles() {
		w.field("earlier_passwords", n.Users.EarlierPasswords())
		w.field("earlier_bus_secrets", len(n.Config.SecretHistory("cluster-bus-secret"))-1)
		w.flag("requirepass_file_overridden", passwordFileOverridden(n))
	}
	if err := n.Config.SecretFileError(); err != nil {
		w.field("secret_reload_error", command.OneLine(err.Error()))
	}
	if names := n.Config.PendingRestart(); len(names) > 0 {
		w.field("config_pending_restart", strings.Join(names, ","))
	}
	if n.Cluster != nil {
		reset := n.ResetStatus()
		w.field("reset_state", reset.State)
		if reset.State != node.ResetNone {
			w.field("reset_progress", reset.Progress)
			w.field("reset_detail", reset.Detail)
		}
	}
	w.flag("io_threads_active", n.Config.IOThreads() > 1)
	w.field("availability_zone", n.Config.AvailabilityZone())
	w.field("host_label", n.Config.ClusterHostLabel())
	for i, l := range listeners(n) {
		w.field(fmt.Sprintf("listener%d", i), l)
	}
	if left, stops := n.Clients.StopsIn(); stops {
		w.field("shutdown_in_milliseconds", left.Milliseconds())
	}
}

// listeners describes the server's listening sockets in Redis's format.
func listeners(n *node.Node) (all []string) {
	if port := n.Config.Port(); port != 0 {
		l := "name=tcp"
		for _, bind := range n.Config.Bind() {
			l += ",bind=" + bind
		}
		all = append(all, fmt.Sprintf("%s,port=%d", l, port))
	}
	if path := n.Config.UnixSocket(); path != "" {
		all = append(all, "name=unix,bind="+path)
	}
	return all
}

// buildRevision returns the abbreviated commit from which the binary was built.
func buildRevision() (revision string, dirty bool) {
	revision = "00000000"
	build, _ := debug.ReadBuildInfo()
	if build == nil {
		return revision, false
	}
	for _, s := range build.Settings {
		switch {
		case s.Key == "vcs.revision" && len(s.Value) >= 8:
			revision = s.Value[:8]
		case s.Key == "vcs.modified":
			dirty = s.Value == "true"
		}
	}
	return revision, dirty
}

// operatingSystem returns the kernel name, release and machine type as uname prints them.
func operatingSystem() string {
	kind, err1 := os.ReadFile("/proc/sys/kernel/ostype")
	release, err2 := os.ReadFile("/proc/sys/kernel/osrelease")
	machine := runtime.GOARCH
	switch machine {
	case "amd64":
		machine = "x86_64"
	case "arm64":
		machine = "aarch64"
	}
	if err1 != nil || err2 != nil {
		return runtime.GOOS + " " + machine
	}
	return strings.TrimSpace(string(kind)) + " " + strings.TrimSpace(string(release)) + " " + machine
}

func infoClients(n *node.Node, w *infoWriter) {
	u := n.Clients.Usage()
	w.field("connected_clients", n.Clients.Len())
	w.zero("cluster_connections")
	w.field("maxclients", n.Config.MaxClients())
	w.field("client_recent_max_input_buffer", u.MaxIn)
	w.field("client_recent_max_output_buffer", u.MaxOut)
	w.field("blocked_clients", u.Blocked)
	w.field("tracking_clients", n.Tracking.Counts().Clients)
	w.zero("clients_in_timeout_table")
	keys, onNoKey := n.Waiters.BlockedKeys()
	w.field("total_blocking_keys", keys)
	w.field("total_blocking_keys_on_nokey", onNoKey)
}

func infoMemory(n *node.Node, w *infoWriter) {
	r := reportMemory(n, w.store)
	w.size("used_memory", r.Used)
	w.size("used_memory_rss", r.RSS)
	w.size("used_memory_peak", uint64(r.peak))
	w.percent("used_memory_peak_perc", r.peakPercent)
	w.field("used_memory_overhead", r.overhead)
	w.field("used_memory_startup", r.startup)
	w.field("used_memory_dataset", r.dataset)
	w.percent("used_memory_dataset_perc", r.datasetPercent)
	w.field("allocator_allocated", r.Allocated)
	w.field("allocator_active", r.Active)
	w.field("allocator_resident", r.Resident)
	w.size("total_system_memory", totalMemory())
	w.zero("used_memory_lua", "used_memory_vm_eval")
	w.field("used_memory_lua_human", human(0))
	scripts, bytes := n.Scripts.CacheSize()
	w.field("used_memory_scripts_eval", bytes)
	w.field("number_of_cached_scripts", scripts)
	w.zero("number_of_functions", "number_of_libraries")
	interpreters := n.InterpreterBytes()
	w.field("used_memory_vm_functions", interpreters)
	w.size("used_memory_vm_total", uint64(interpreters))
	w.zero("used_memory_functions")
	w.size("used_memory_scripts", uint64(bytes))
	w.size("maxmemory", uint64(n.Config.MaxMemory()))
	w.field("maxmemory_policy", n.Config.MaxMemoryPolicy())
	w.ratio("allocator_frag_ratio", ratio(r.Active, r.Allocated))
	w.field("allocator_frag_bytes", int64(r.Active)-int64(r.Allocated))
	w.ratio("allocator_rss_ratio", ratio(r.Resident, r.Active))
	w.field("allocator_rss_bytes", int64(r.Resident)-int64(r.Active))
	w.ratio("rss_overhead_ratio", ratio(r.RSS, r.Resident))
	w.field("rss_overhead_bytes", int64(r.RSS)-int64(r.Resident))
	w.ratio("mem_fragmentation_ratio", ratio(r.RSS, r.Used))
	w.field("mem_fragmentation_bytes", int64(r.RSS)-int64(r.Used))
	w.zero("mem_not_counted_for_evict", "mem_replication_backlog", "mem_total_replication_buffers", "mem_clients_slaves")
	w.field("mem_clients_normal", r.clients)
	w.zero("mem_cluster_links")
	w.field("mem_aof_buffer", w.store.Log.Buffered)
	w.field("mem_allocator", runtime.Version())
	w.zero("active_defrag_running", "lazyfree_pending_objects", "lazyfreed_objects")
	b := n.ClientMemory
	w.field("client_memory_limit", b.Limit())
	w.field("client_memory_request_limit", b.Largest())
	w.field("client_memory_reserved", b.Used())
	w.field("client_memory_waiting", b.Waiting())
	w.field("client_memory_waits", b.Waits.Load())
	w.field("client_memory_rejections", b.Rejected.Load())
}

func infoPersistence(n *node.Node, w *infoWriter) {
	save, rewrite := &n.Saves.Save, &n.Saves.Rewrite
	w.flag("loading", n.Loading())
	w.zero("async_loading", "current_cow_peak", "current_cow_size", "current_cow_size_age")
	w.ratio("current_fork_perc", 0)
	w.zero("current_save_keys_processed", "current_save_keys_total", "rdb_changes_since_last_save")
	w.flag("rdb_bgsave_in_progress", save.Running() >= 0)
	w.field("rdb_last_save_time", save.Last.Load())
	w.status("rdb_last_bgsave_status", save.Failed.Load())
	w.field("rdb_last_bgsave_time_sec", save.LastTook.Load())
	w.field("rdb_current_bgsave_time_sec", save.Running())
	w.field("rdb_saves", save.Done.Load())
	w.zero("rdb_last_cow_size", "rdb_last_load_keys_expired", "rdb_last_load_keys_loaded")
	w.flag("aof_enabled", true) // the log
	w.flag("aof_rewrite_in_progress", rewrite.Running() >= 0)
	w.zero("aof_rewrite_scheduled")
	w.field("aof_last_rewrite_time_sec", rewrite.LastTook.Load())
	w.field("aof_current_rewrite_time_sec", rewrite.Running())
	w.status("aof_last_bgrewrite_status", rewrite.Failed.Load())
	w.field("aof_rewrites", rewrite.Done.Load())
	w.zero("aof_rewrites_consecutive_failures")
	w.status("aof_last_write_status", w.store.ReadOnlyReason != "")
	w.zero("aof_last_cow_size", "module_fork_in_progress", "module_fork_last_cow_size")
	infoLog(w)
}

func infoCPU(_ *node.Node, w *infoWriter) {
	user, system := cpuTime()
	w.seconds("used_cpu_sys", system)
	w.seconds("used_cpu_user", user)
	w.seconds("used_cpu_sys_children", 0)
	w.seconds("used_cpu_user_children", 0)
	w.seconds("used_cpu_sys_main_thread", 0)
	w.seconds("used_cpu_user_main_thread", 0)
}

// passwordFileOverridden reports whether the default user is enabled, but rejects the password in
// requirepass-file.
func passwordFileOverridden(n *node.Node) bool {
	user := n.Users.Default()
	return n.Config.RequirePassFromFile() && user.Permissions().On &&
		n.Users.Authenticate(user.Name, []byte(n.Config.RequirePass())) == nil
}
