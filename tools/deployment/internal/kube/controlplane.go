//go:build deployment && linux

package kube

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// Kubeconfig is the path of the administrator's client configuration.
	Kubeconfig = stateDir + "/kubeconfig"

	apiURL = "https://" + HostIP + ":6443"
	// The API server creates this self-signed certificate.
	apiCertFile = stateDir + "/apiserver.crt"
	tokenFile   = stateDir + "/tokens.csv"
)

const kubeconfigFormat = `apiVersion: v1
kind: Config
clusters:
  - {name: testbed, cluster: {server: %q, certificate-authority: %q}}
users:
  - {name: admin, user: {token: %q}}
contexts:
  - {name: testbed, context: {cluster: testbed, user: admin}}
current-context: testbed
`

// controllers omits the node lifecycle controller, which would evict all pods because the hosts
// send no heartbeats.
var controllers = []string{
	"deployment", "disruption", "endpointslice", "garbagecollector", "job", "namespace", "persistentvolume-binder",
	"pvc-protection", "replicaset", "root-ca-cert-publisher", "serviceaccount", "statefulset",
}

func (c *Cluster) startControlPlane() error {
	token := rand.Text()
	ca, err := testnode.MakeAuthority(stateDir)
	if err != nil {
		return err
	}
	publicKey, privateKey, err := ca.Certify("service-accounts")
	err = errors.Join(err,
		os.WriteFile(tokenFile, []byte(token+",admin,1,system:masters\n"), 0o600),
		os.WriteFile(Kubeconfig, fmt.Appendf(nil, kubeconfigFormat, apiURL, apiCertFile, token), 0o600),
		c.startDaemon("etcd", "--data-dir=etcd"),
		c.startDaemon("kube-apiserver",
			"--advertise-address="+HostIP,
			"--authorization-mode=RBAC",
			"--cert-dir="+stateDir,
			// Only the node lifecycle controller would remove the taint that this plugin adds.
			"--disable-admission-plugins=TaintNodesByCondition",
			"--etcd-servers=http://127.0.0.1:2379",
			"--service-account-issuer=https://kubernetes.default"+serviceDomain,
			"--service-account-key-file="+publicKey,
			"--service-account-signing-key-file="+privateKey,
			"--service-cluster-ip-range="+serviceRange,
			"--token-auth-file="+tokenFile))
	if err != nil {
		return err
	}
	err = poll.Retry(context.Background(), c.Stretch(2*time.Minute), func() (err error) {
		time.Sleep(time.Second) // each failed check costs the starting server a handshake and a log entry
		if c.api, err = newAPIClient(token); err != nil {
			return err
		}
		return c.api.do(http.MethodGet, "/readyz", nil, nil)
	})
	if err != nil {
		return err
	}
	flags := []string{"--kubeconfig=" + Kubeconfig, "--leader-elect=false", "--secure-port=0"}
	return errors.Join(
		c.startDaemon("kube-scheduler", flags...),
		c.startDaemon("kube-controller-manager", append(flags,
			"--controllers="+strings.Join(controllers, ","),
			"--flex-volume-plugin-dir="+stateDir+"/flexvolume", // the default would be created in /usr
			"--root-ca-file="+apiCertFile)...))
}

// toolEnv keeps the user's kubeconfig, proxy settings and caches away from the programs.
func toolEnv() []string {
	return []string{"PATH=" + os.Getenv("PATH"), "HOME=" + stateDir, "KUBECONFIG=" + Kubeconfig, "GOGC=400"}
}

func (c *Cluster) startDaemon(name string, args ...string) error {
	file, err := c.openLog(name)
	if err != nil {
		return err
	}
	defer file.Close()
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = stateDir, toolEnv(), file, file
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		// Without the control plane, every test would run into its timeout.
		fmt.Fprintf(os.Stderr, "%s exited (%v); see %s\n", name, cmd.Wait(), file.Name())
		os.Exit(1)
	}()
	return nil
}

// hostResources is so large that the pods of one test do not affect the scheduling of another.
var hostResources = map[string]string{"cpu": "1000", "memory": "4096Gi", "ephemeral-storage": "4096Gi", "pods": "1000"}

func (c *Cluster) registerHosts() error {
	for _, host := range Hosts {
		err := c.api.do(http.MethodPost, "/api/v1/nodes", fields{
			"metadata": fields{"name": host, "labels": fields{hostLabel: host, "topology.kubernetes.io/zone": "zone-of-" + host}},
			"status":   fields{"capacity": hostResources, "conditions": []fields{{"type": "Ready", "status": "True"}}},
		}, nil)
		if err != nil {
			return err
		}
	}
	return nil
}
