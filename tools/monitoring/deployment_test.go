package monitoring

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	defer testnode.IsolateCache()()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freeAddress(t *testing.T) string {
	t.Helper()
	port, err := testnode.FreePort()
	must(t, err)
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// startExporter starts "cairn cluster status --metrics-address", and returns that address.
func startExporter(t *testing.T, seed *testnode.Node) string {
	t.Helper()
	address := freeAddress(t)
	cmd := exec.Command(testnode.Binary(t), "cluster", "status", seed.Addr(), "--metrics-address", address, "--interval", "300ms")
	testnode.DieWithParent(cmd)
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	poll.Within(t, "the exporter responds", time.Minute, func() bool { return fetch(address) != nil })
	return address
}

// layout describes a deployment.
type layout struct {
	shards, replicas int // without shards, a standalone primary and its replicas
	args             []string
}

// member is a node and the address of its metrics.
type member struct {
	*testnode.Node
	metrics string
	args    []string
}

// deployment is a set of real nodes, each with a host label and zone of its own, and an exporter.
type deployment struct {
	t        *testing.T
	members  []*member
	exporter string
	// primary and replicas form the shard of slot 0 and of the key "b", with their initial roles.
	primary  *member
	replicas []*member
}

func deploy(t *testing.T, l layout) *deployment {
	t.Helper()
	d := &deployment{t: t}
	create := []string{"cluster", "create", "--yes", "--replicas", strconv.Itoa(l.replicas)}
	for i := range max(l.shards, 1) * (1 + l.replicas) {
		m, name := &member{metrics: freeAddress(t)}, strconv.Itoa(i)
		m.args = append([]string{"--metrics-address", m.metrics, "--log-segment-size", "4mb", "--total-memory", "256mb"}, l.args...)
		if l.shards > 0 {
			m.args = append(m.args, "--cluster-enabled", "yes", "--cluster-node-timeout", testnode.NodeTimeout,
				"--cluster-host-label", name, "--availability-zone", name)
		} else if i > 0 {
			m.args = append(m.args, "--replicaof", "127.0.0.1", strconv.Itoa(d.members[0].Port))
		}
		m.Node = testnode.StartCairn(t, m.args...)
		d.members, create = append(d.members, m), append(create, m.Addr())
	}
	if l.shards > 0 {
		d.cairn(create...)
	}
	d.primary = d.members[0]
	d.exporter = startExporter(t, d.primary.Node)
	d.awaitHealthy()
	for _, m := range d.members {
		if info, _ := m.Info("replication"); info["master_port"] == strconv.Itoa(d.primary.Port) {
			d.replicas = append(d.replicas, m)
		}
	}
	d.awaitReply(d.primary, "+OK", "SET", "b", "1")
	return d
}

// cairn repeats a subcommand until it succeeds.
func (d *deployment) cairn(args ...string) {
	d.t.Helper()
	poll.Succeeds(d.t, time.Minute, func() error {
		if out, err := exec.Command(testnode.Binary(d.t), args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", args, err, out)
		}
		return nil
	})
}

// awaitReply repeats a command until its reply has a prefix.
func (d *deployment) awaitReply(m *member, prefix string, command ...string) {
	d.t.Helper()
	poll.Succeeds(d.t, time.Minute, func() error {
		if v, err := m.Do(command...); err != nil || !strings.HasPrefix(v.String(), prefix) {
			return fmt.Errorf("%v: got %v (%v), want %s", command, v, err, prefix)
		}
		return nil
	})
}

// awaitSamples waits until one scrape of an address has all the wanted samples.
func (d *deployment) awaitSamples(address string, want samples) {
	d.t.Helper()
	poll.Succeeds(d.t, time.Minute, func() error {
		got := fetch(address)
		for series, value := range want {
			if v, ok := got[series]; !ok || v != value {
				return fmt.Errorf("%s: got %v (exported: %t), want %v", series, v, ok, value)
			}
		}
		return nil
	})
}

func (d *deployment) awaitHealthy() {
	d.t.Helper()
	d.awaitSamples(d.exporter, samples{`cairn_status_health{state="healthy"}`: 1, "cairn_status_healthy_nodes{}": float64(len(d.members))})
}

// scrape imitates service discovery on Kubernetes: a node that does not run has no target, and each
// start gives it another instance label.
func (d *deployment) scrape() samples {
	const labels = `job="pods",app_kubernetes_io_instance="db",app_kubernetes_io_name=%q,instance="%d"`
	s := make(samples)
	s.addTarget(d.exporter, fmt.Sprintf(labels, "cairn-reconciler", 0))
	for _, m := range d.members {
		if m.Running() {
			s.addTarget(m.metrics, fmt.Sprintf(labels, "cairn", m.PID()))
		}
	}
	return s
}

// alertsAfter returns the alerts that fire once the current state has lasted for some time.
func (d *deployment) alertsAfter(before samples, lasts time.Duration) map[string]string {
	const steps = 20
	return replay(d.t, append([]samples{before}, slices.Repeat([]samples{d.scrape()}, steps)...), lasts/steps, firing)
}

func (d *deployment) shard() []*member { return append([]*member{d.primary}, d.replicas...) }

func (d *deployment) configure(directive, value string) {
	for _, m := range d.members {
		do(d.t, m.Node, "CONFIG", "SET", directive, value)
	}
}

func (d *deployment) start(m *member, args ...string) {
	m.SetArgs(slices.Concat(m.args, args)...)
	must(d.t, m.Start())
}

func kill(members ...*member) {
	for _, m := range members {
		m.Kill()
	}
}

// stop shuts a member of a healthy cluster down, and waits until the exporter has noticed.
func (d *deployment) stop(m *member) {
	must(d.t, m.Stop(time.Minute))
	d.awaitSamples(d.exporter, samples{"cairn_status_healthy_nodes{}": float64(len(d.members) - 1)})
}
