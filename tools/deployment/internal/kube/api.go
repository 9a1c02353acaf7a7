//go:build deployment && linux

package kube

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"
)

// fields is a JSON object in a request.
type fields = map[string]any

// apiClient is a minimal client of the API server. client-go would take minutes to compile.
type apiClient struct {
	client http.Client
	token  string
}

func newAPIClient(token string) (*apiClient, error) {
	cert, err := os.ReadFile(apiCertFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(cert)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	return &apiClient{client: http.Client{Transport: transport}, token: token}, nil
}

// do sends body as JSON, and passes a successful response to read. Both may be nil.
func (a *apiClient) do(method, path string, body fields, read func(*json.Decoder) error) error {
	var content bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&content).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, apiURL+path, &content)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, bytes.TrimSpace(text))
	}
	if read == nil {
		_, err := io.Copy(io.Discard, response.Body)
		return err
	}
	return read(json.NewDecoder(response.Body))
}

func into(v any) func(*json.Decoder) error {
	return func(d *json.Decoder) error { return d.Decode(v) }
}

// A cache mirrors all objects of one kind. Callers must not modify them.
type cache[T interface{ key() objectKey }] struct {
	mu      sync.Mutex
	objects map[objectKey]T
}

func (c *cache[T]) get(namespace, name string) (T, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o, ok := c.objects[objectKey{namespace, name}]
	return o, ok
}

func (c *cache[T]) list() []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.objects))
}

func (c *cache[T]) follow(cluster *Cluster, path string) {
	for {
		cluster.log.Printf("watch of %s ended; retrying: %v", path, c.listAndWatch(cluster.api, path))
		time.Sleep(time.Second)
	}
}

func (c *cache[T]) listAndWatch(api *apiClient, path string) error {
	var list struct {
		Metadata struct{ ResourceVersion string }
		Items    []T
	}
	if err := api.do(http.MethodGet, path+"?resourceVersion=0", nil, into(&list)); err != nil {
		return err
	}
	c.mu.Lock()
	c.objects = map[objectKey]T{}
	for _, o := range list.Items {
		c.objects[o.key()] = o
	}
	c.mu.Unlock()
	return api.do(http.MethodGet, path+"?watch=true&resourceVersion="+list.Metadata.ResourceVersion, nil, c.applyEvents)
}

func (c *cache[T]) applyEvents(stream *json.Decoder) error {
	for {
		var event struct {
			Type   string
			Object T
		}
		if err := stream.Decode(&event); err != nil {
			return err
		}
		if event.Type == "ERROR" {
			return errors.New("the server canceled the watch")
		}
		c.mu.Lock()
		if event.Type == "DELETED" {
			delete(c.objects, event.Object.key())
		} else {
			c.objects[event.Object.key()] = event.Object
		}
		c.mu.Unlock()
	}
}
