package proxy

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// These commands describe the server or the connection. A node checks each request and the user's
// permission, and the proxy corrects whatever would reveal the cluster.

func (s *session) clusterDisabled(*route, [][]byte) error { return s.refuse(resp.ErrClusterOff) }

// clientCapa ignores all capabilities, because the only one asks for redirections.
func (s *session) clientCapa(*route, [][]byte) error {
	return s.forward(&op{args: words("CLIENT", "CAPA", "none"), slot: anyNode})
}

// rewrite runs a request on any primary. If it succeeds, write produces the reply.
func (s *session) rewrite(args [][]byte, write func(value)) error {
	v, err := s.fetchOK(&op{args: args, slot: anyNode})
	if err == nil {
		write(v)
	}
	return err
}

func (s *session) role(_ *route, args [][]byte) error {
	return s.rewrite(args, func(value) { s.out.WriteString("*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n") })
}

func (s *session) clientID(_ *route, args [][]byte) error {
	return s.rewrite(args, func(value) { writeHeader(s.out, ':', s.id) })
}

func (s *session) configGet(_ *route, args [][]byte) error {
	v, err := s.fetchOK(&op{args: args, slot: anyNode})
	if err != nil {
		return err
	}
	own := map[string]string{"cluster-enabled": "$2\r\nno\r\n"}
	if v.fields()["databases"] != nil && s.cluster.view.Load().Cluster {
		actual, err := s.fetchOK(&op{args: words("CONFIG", "GET", "cluster-databases"), slot: anyNode})
		if err != nil {
			return err
		}
		own["databases"] = cmp.Or(string(actual.element(1)), "$1\r\n1\r\n")
	}
	s.writeWithFields(v, own)
	return nil
}

// writeWithFields writes a map in which the given encoded values replace the original ones.
func (s *session) writeWithFields(v value, replacements map[string]string) {
	s.out.Write(firstLine(v))
	for all := v.elements(); len(all) > 1; all = all[2:] {
		s.out.Write(all[0])
		if replacement, ok := replacements[string(all[0].text())]; ok {
			s.out.WriteString(replacement)
		} else {
			s.out.Write(all[1])
		}
	}
}

// info leaves out shards that are down, and reports their number, because some libraries need INFO
// to connect. A request for only the keyspace section needs all shards, like DBSIZE.
func (s *session) info(_ *route, args [][]byte) error {
	ask := s.askAvailable
	if len(args) == 2 && command.EqualFold(args[1], "keyspace") {
		ask = s.askAll
	}
	replies, err := ask(args)
	if err != nil {
		return err
	}
	texts := make([]string, len(replies))
	for i, v := range replies {
		texts[i] = string(v.text())
	}
	_, port, _ := net.SplitHostPort(s.client.conn.LocalAddr().String())
	text := mergeInfo(texts, map[string]any{
		"redis_mode": "standalone", "server_mode": "standalone", "tcp_port": port,
		"connected_clients": s.stats.clients.Load(), "maxclients": s.o.MaxClients,
		"total_connections_received": s.stats.connections.Load(), "rejected_connections": s.stats.rejectedClients.Load(),
	})
	if missing := len(s.cluster.view.Load().Shards) - len(replies); missing > 0 {
		text += fmt.Sprintf("\r\n# Proxy\r\ncairn_proxy_missing_shards:%d\r\n", missing)
	}
	s.reply(func(w *resp.Writer) { w.Verbatim("txt", text) })
	return nil
}

// summedFields are added up over the shards. Other fields describe the first shard's primary.
var summedFields = []string{
	"total_commands_processed", "instantaneous_ops_per_sec", "keyspace_hits", "keyspace_misses",
	"expired_keys", "evicted_keys", "blocked_clients", "total_error_replies",
	"total_net_input_bytes", "total_net_output_bytes",
}

func mergeInfo(texts []string, own map[string]any) string {
	sums := map[string]int64{}
	for _, text := range texts {
		for line := range strings.SplitSeq(text, "\r\n") {
			if name, number, _ := strings.Cut(line, ":"); slices.Contains(summedFields, name) {
				n, _ := strconv.ParseInt(number, 10, 64)
				sums[name] += n
				own[name] = sums[name]
			}
		}
	}
	sections := map[string]string{
		"# Cluster\r\n":     "cluster_enabled:0\r\n",
		"# Replication\r\n": "role:master\r\nconnected_slaves:0\r\nmaster_repl_offset:0\r\n" + remote.ProxyField + ":1\r\n",
		"# Keyspace\r\n":    mergeKeyspace(texts),
	}
	var b strings.Builder
	replaced := false
	for line := range strings.Lines(texts[0]) {
		switch name, _, isField := strings.Cut(line, ":"); {
		case !isField:
			_, replaced = sections[line]
			b.WriteString(line + sections[line])
		case replaced:
		case own[name] != nil:
			fmt.Fprintf(&b, "%s:%v\r\n", name, own[name])
		default:
			b.WriteString(line)
		}
	}
	return b.String()
}

// mergeKeyspace adds up lines such as "db0:keys=2,expires=1,avg_ttl=500".
func mergeKeyspace(texts []string) string {
	totals := map[int]map[string]float64{}
	var names []string
	for _, text := range texts {
		_, section, _ := strings.Cut(text, "# Keyspace\r\n")
		for line := range strings.Lines(section) {
			var db int
			var fields string
			if _, err := fmt.Sscanf(line, "db%d:%s", &db, &fields); err != nil {
				break
			}
			if totals[db] == nil {
				totals[db] = map[string]float64{}
			}
			counts := map[string]float64{}
			for field := range strings.SplitSeq(fields, ",") {
				name, number, _ := strings.Cut(field, "=")
				if counts[name], _ = strconv.ParseFloat(number, 64); !slices.Contains(names, name) {
					names = append(names, name)
				}
			}
			counts["avg_ttl"] *= counts["expires"]
			for name, n := range counts {
				totals[db][name] += n
			}
		}
	}
	var b strings.Builder
	for _, db := range slices.Sorted(maps.Keys(totals)) {
		totals[db]["avg_ttl"] /= max(totals[db]["expires"], 1)
		fields := make([]string, len(names))
		for i, name := range names {
			fields[i] = fmt.Sprintf("%s=%.0f", name, totals[db][name])
		}
		fmt.Fprintf(&b, "db%d:%s\r\n", db, strings.Join(fields, ","))
	}
	return b.String()
}
