// Package kube connects the reconciler and the nodes' preStop hook to the objects of the Helm
// chart. It makes a few REST calls itself, because the Kubernetes client libraries would add tens
// of megabytes to every installation.
package kube

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// AccountDir is where a pod has the credentials of its service account.
const AccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

const (
	requestTimeout  = 10 * time.Second
	maxResponseSize = 8 << 20
	fieldManager    = "cairn-reconciler"

	mergePatch = "application/merge-patch+json"
	jsonPatch  = "application/json-patch+json"
	applyPatch = "application/apply-patch+yaml"
)

// Client accesses one namespace of the Kubernetes API.
type Client struct {
	server, namespace, tokenFile string
	http                         *http.Client
	err                          error // fails every request
}

// Unavailable returns a client whose requests fail with err.
func Unavailable(err error) *Client { return &Client{err: err} }

// InCluster returns a client for the pod's own namespace, with the credentials in dir.
func InCluster(dir string) (*Client, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("not running in a Kubernetes pod: KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set")
	}
	namespace, err := os.ReadFile(filepath.Join(dir, "namespace"))
	authority, caErr := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err := cmp.Or(err, caErr); err != nil {
		return nil, fmt.Errorf("failed to read the service account: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("%s contains no certificate", filepath.Join(dir, "ca.crt"))
	}
	return &Client{
		server: "https://" + net.JoinHostPort(host, port), namespace: strings.TrimSpace(string(namespace)), tokenFile: filepath.Join(dir, "token"),
		http: &http.Client{Timeout: requestTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}},
	}, nil
}

// statusError is a request that the API server has rejected.
type statusError struct {
	code    int
	message string
}

func (e *statusError) Error() string { return "the Kubernetes API reports: " + e.message }

func hasStatus(err error, codes ...int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && slices.Contains(codes, e.code)
}

// object is the body of a request.
type object = map[string]any

// corePath returns the path of an object in the core API group.
func (c *Client) corePath(resource, name string) string {
	return fmt.Sprintf("/api/v1/namespaces/%s/%s/%s", c.namespace, resource, name)
}

func (c *Client) get(ctx context.Context, path string, result any) error {
	return c.do(ctx, http.MethodGet, path, "", nil, result)
}

func (c *Client) patch(ctx context.Context, path, kind string, patch, result any) error {
	body, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	return c.do(ctx, http.MethodPatch, path+"?fieldManager="+fieldManager, kind, body, result)
}

// do sends a request, and decodes the response into result unless that is nil.
func (c *Client) do(ctx context.Context, method, path, contentType string, body []byte, result any) error {
	if c.err != nil {
		return c.err
	}
	token, err := os.ReadFile(c.tokenFile) // the kubelet renews it
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, c.server+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	request.Header.Set("Content-Type", cmp.Or(contentType, "application/json"))
	response, err := c.http.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
	if response.StatusCode >= http.StatusMultipleChoices {
		var status struct{ Message string }
		_ = json.Unmarshal(data, &status) // a gateway may answer in another format
		return &statusError{response.StatusCode, cmp.Or(status.Message, response.Status)}
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(data, result)
}
