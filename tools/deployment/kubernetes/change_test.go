//go:build deployment && linux

package kubernetes

import (
	"fmt"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// awaitAccepted waits until all nodes accept the changed client settings, and moves the clients.
func (r *release) awaitAccepted(change func(*wire.Endpoint)) {
	r.t.Helper()
	client := *r.client.Load()
	change(&client)
	for _, p := range r.nodes() {
		eventually(r.t, func() error {
			_, err := r.doAs(&client, p, "DBSIZE")
			return err
		})
	}
	r.client.Store(&client)
}

// awaitRetired waits until all nodes reject the old client settings, and accept the current ones.
func (r *release) awaitRetired(old *wire.Endpoint) {
	r.t.Helper()
	for _, p := range r.nodes() {
		eventually(r.t, func() error {
			if _, err := r.doAs(old, p, "DBSIZE"); err == nil {
				return fmt.Errorf("%s still accepts the old client settings", p.Name)
			}
			_, err := r.do(p, "DBSIZE")
			return err
		})
	}
}

func TestChangePassword(t *testing.T) {
	r, w := deploy(t, shape{1, 2}, "proxy.enabled=true", "proxy.replicas=1")
	old := r.client.Load()
	r.upgrade("password=second-password")
	w.checkOnline("clients with the old password")
	r.awaitAccepted(func(e *wire.Endpoint) { e.Password = "second-password" })
	r.restart()
	r.awaitRetired(old)
	w.checkOnline("restart with the new password")
	r.useProxy()
	w.checkOnline("proxy with the new password")
}

func TestChangeBusSecret(t *testing.T) {
	r := newRelease(t, newNamespace(t), "db")
	setBusSecret := func(secret string) {
		r.ns.SetSecret("credentials", map[string]string{"password": initialPassword, "bus-secret": secret})
	}
	setBusSecret("first-bus-secret")
	r.install(shape{1, 2}, "existingSecret=credentials", "password=", "busSecret=")
	w := r.startWriter()
	// The restart begins before the change has reached the running pods.
	r.ns.DelaySecrets(time.Minute)
	setBusSecret("second-bus-secret")
	r.restart()
	w.checkOnline("restart with the new bus secret")
}

func TestGrowVolumes(t *testing.T) {
	r, w := deploy(t, shape{1, 1})
	awaitSize := func() {
		for _, p := range r.nodes() {
			until(t, p.Name+" has a larger volume", func() bool { return r.ns.ClaimSizes()["data-"+p.Name] == "20Gi" })
		}
	}
	r.wantRejected("storage.size=20Gi", "storage.resize")
	r.upgrade("storage.resize=20Gi")
	awaitSize()
	r.scale(shape{1, 2})
	awaitSize()
	w.checkOnline("volume expansion")
}
