package main

import (
	"fmt"
	"net"
	"net/http"
	"time"
)

// serveMetrics serves HTTP on the value of --metrics-address until stop is called.
func serveMetrics(addr string, handler http.Handler) (stop func(), err error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("%w: choose another address with --metrics-address", err)
	}
	server := &http.Server{Handler: handler, ReadTimeout: 10 * time.Second, WriteTimeout: 10 * time.Second}
	go func() { _ = server.Serve(l) }()
	return func() { _ = server.Close() }, nil
}
