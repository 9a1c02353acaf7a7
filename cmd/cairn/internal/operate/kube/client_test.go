package kube

import (
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// serve returns a client of a server with fixed objects, and a function that returns the requests
// to change them.
func serve(t *testing.T, objects map[string]string) (*Client, func() []string) {
	requests := make(chan string, 100)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := path.Base(r.URL.Path)
		switch body, _ := io.ReadAll(r.Body); {
		case r.Header.Get("Authorization") != "Bearer secret" || !strings.Contains(r.URL.Path, "/namespaces/data/"):
			w.WriteHeader(http.StatusForbidden)
		case r.Method != http.MethodGet:
			requests <- fmt.Sprintf("%s %s %s", r.Method, name, body)
		case objects[name] == "":
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, objects[name])
	}))
	t.Cleanup(server.Close)
	dir, authority := t.TempDir(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"token": "secret\n", "namespace": "data", "ca.crt": string(authority)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	c, err := InCluster(dir)
	if err != nil {
		t.Fatal(err)
	}
	return c, func() (all []string) {
		for len(requests) > 0 {
			all = append(all, <-requests)
		}
		return all
	}
}

func TestScaleIsConditionalAndKeepsNoOwnership(t *testing.T) {
	c, changes := serve(t, map[string]string{"db": `{"spec": {"replicas": 3},
		"metadata": {"name": "db", "resourceVersion": "7", "managedFields": [{"manager": "helm"}, {"manager": "cairn-reconciler"}]}}`})
	set, err := c.StatefulSet(t.Context(), "db")
	if err == nil {
		err = c.Scale(t.Context(), set, 4)
	}
	got := changes()
	if err != nil || len(got) != 2 || got[0] != `PATCH db {"metadata":{"resourceVersion":"7"},"spec":{"replicas":4}}` ||
		!strings.Contains(got[1], `{"op":"remove","path":"/metadata/managedFields/1"}`) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestVolumesOnlyGrow(t *testing.T) {
	claims := map[string]string{}
	for i, size := range []string{"20G", "20480Mi", "1Ti", "1181116006400m", "30e9"} {
		claims[fmt.Sprint("data-db-", i+1)] = `{"status": {"phase": "Bound", "capacity": {"storage": "` + size + `"}}, "spec": {"resources": {"requests": {"storage": "` + size + `"}}}}`
	}
	c, changes := serve(t, claims)
	set := statefulSet(6, 6)
	set.Metadata.Name = "db"
	grown, err := c.GrowVolumes(t.Context(), set, "20Gi")
	if !slices.Equal(grown, []string{"data-db-1", "data-db-4"}) || len(changes()) != 2 || err == nil || !strings.Contains(err.Error(), "data-db-0") {
		t.Errorf("%q, %v", grown, err)
	}
}

func TestFailedGrowthIsNotDone(t *testing.T) {
	const claim = `{"spec": {"resources": {"requests": {"storage": "50Gi"}}}, "status": {"phase": "Bound", "capacity": {"storage": "10Gi"},
		"allocatedResourceStatuses": {"storage": "ControllerResizeInfeasible"},
		"conditions": [{"type": "ControllerResizeError", "status": "True", "message": "quota exceeded"}]}}`
	c, changes := serve(t, map[string]string{"data-db-0": claim})
	set := statefulSet(1, 1)
	set.Metadata.Name = "db"
	for size, wantChanges := range map[string]int{"50Gi": 0, "20Gi": 1} {
		_, err := c.GrowVolumes(t.Context(), set, size)
		if got := changes(); len(got) != wantChanges || err == nil || !strings.Contains(err.Error(), "10Gi; ControllerResizeError: quota exceeded") {
			t.Errorf("%s: %q, %v", size, got, err)
		}
	}
}

func TestTurnIsTakenConditionally(t *testing.T) {
	c, changes := serve(t, map[string]string{"db-stop": `{"metadata": {"resourceVersion": "7"}, "spec": {"holderIdentity": "a"}}`})
	turn, err := c.Turns("db").Current(t.Context())
	if err == nil {
		err = c.Turns("db").Take(t.Context(), turn, "b")
	}
	const want = `PATCH db-stop {"metadata":{"resourceVersion":"7"},"spec":{"holderIdentity":"b"}}`
	if got := changes(); err != nil || turn.Spec.HolderIdentity != "a" || !slices.Equal(got, []string{want}) {
		t.Errorf("%+v, %q, %v", turn, got, err)
	}
}

func TestGuardTLS(t *testing.T) {
	const blocked = `{"data": {"blocked": "advice"}}`
	c, changes := serve(t, map[string]string{"db-tls-off": `{"data": {"stage": "off"}}`, "db-tls-prefer": blocked, "db-tls-require": blocked})
	set := statefulSet(3, 3)
	set.Metadata.Name = "db"
	err := c.GuardTLS(t.Context(), set, "listen")
	got := slices.Sorted(slices.Values(changes()))
	if err != nil || len(got) != 2 || got[0] != "DELETE db-tls-prefer " || !strings.HasPrefix(got[1], "PATCH db-tls-on ") || !strings.Contains(got[1], "tls.migration") {
		t.Errorf("%q, %v", got, err)
	}
	if err := c.GuardTLS(t.Context(), set, "prefer"); err != nil || !strings.Contains(fmt.Sprint(changes()), "PATCH db-tls-off") {
		t.Errorf("a leftover stage is not blocked: %v", err)
	}
}

func TestFinishRestoreWritesOnlyAMissingMarker(t *testing.T) {
	const marked = `{"data":{"CAIRN_RESTORE_FINISHED":"true"}}`
	for current, want := range map[string]string{"{}": "PATCH db-restore " + marked, marked: ""} {
		c, changes := serve(t, map[string]string{"db-restore": current})
		set := new(StatefulSet)
		set.Metadata.Name = "db"
		err := c.FinishRestore(t.Context(), set)
		if got := strings.Join(changes(), ""); err != nil || got != want {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}
