package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// idleConnections is how many connections over TLS are opened to see what memory they take.
const idleConnections = 10_000

// tlsFiles are what two servers need to speak TLS beside plain text.
type tlsFiles struct {
	authority, cert, key string
	port                 int // the first of two
}

func makeTLS(dir string) (*tlsFiles, error) {
	a, err := testnode.MakeAuthority(dir)
	if err != nil {
		return nil, err
	}
	f := &tlsFiles{authority: a.File}
	if f.cert, f.key, err = a.Certify("localhost"); err != nil {
		return nil, err
	}
	f.port, err = testnode.FreePorts(2)
	return f, err
}

// directives are a server's, of either kind.
func (f *tlsFiles) directives(side int) []string {
	return []string{"--tls-port", strconv.Itoa(f.port + side), "--tls-cert-file", f.cert, "--tls-key-file", f.key, "--tls-ca-cert-file", f.authority,
		"--tls-auth-clients", "no", "--maxclients", strconv.Itoa(idleConnections + 100)}
}

func (f *tlsFiles) reach(side int) []string {
	return []string{"-p", strconv.Itoa(f.port + side), "--tls", "--cacert", f.authority}
}

// overTLS measures the commands on strings over TLS, and the memory of idle connections.
func overTLS(ctx context.Context, o options, binary string) error {
	var err error
	if o.tls, err = makeTLS(o.dir); err != nil {
		return err
	}
	o.tests = cmp.Or(o.tests, "set,get")
	if err := sideBySide(ctx, o, binary, []string{o.tests}, preload); err != nil {
		return err
	}
	sides, err := startSides(o, binary)
	for _, s := range sides {
		defer s.node.Kill()
	}
	if err != nil {
		return err
	}
	fmt.Printf("\n| %d idle connections over TLS | KB of memory each |\n|---|---|\n", idleConnections)
	for i, s := range sides {
		each, err := memoryOfIdle(ctx, s.node, net.JoinHostPort("127.0.0.1", strconv.Itoa(o.tls.port+i)))
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Printf("| %s | %.1f |\n", s.name, each)
	}
	return nil
}

// memoryOfIdle returns by how many KB a server grows for each connection that has sent a request.
func memoryOfIdle(ctx context.Context, n *testnode.Node, addr string) (float64, error) {
	before, err := n.Usage()
	if err != nil {
		return 0, err
	}
	conns := make([]net.Conn, idleConnections)
	defer func() {
		for _, c := range conns {
			if c != nil {
				_ = c.Close()
			}
		}
	}()
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}} // only its memory counts here
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(16)
	for i := range conns {
		g.Go(func() (err error) {
			if conns[i], err = dialer.DialContext(ctx, "tcp", addr); err == nil {
				_, err = wire.NewConn(conns[i]).Must("PING")
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return 0, err
	}
	after, err := n.Usage()
	return float64(after.RSS-before.RSS) / 1024 / idleConnections, err
}
