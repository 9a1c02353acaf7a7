package searchbench

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	_ "github.com/lib/pq" // registers the driver

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// postgres is a temporary PostgreSQL server with one connection. Parallel workers are off, so the
// backend process of that connection does all the work of a query.
type postgres struct {
	version string
	backend int // process ID
	dir     string
	server  *exec.Cmd
	log     bytes.Buffer
	db      *sql.DB
	conn    *sql.Conn
}

// postgresSettings keep all data in memory. No row measures PostgreSQL's writes.
var postgresSettings = []string{
	"listen_addresses=127.0.0.1", "unix_socket_directories=", "shared_buffers=1GB", "maintenance_work_mem=1GB",
	"max_parallel_workers_per_gather=0", "max_parallel_maintenance_workers=0", "jit=off", "autovacuum=off", "fsync=off",
}

// findPostgres resolves the program to its installation directory, which also has initdb.
func findPostgres(program string) (string, error) {
	path, err := exec.LookPath(program)
	if err != nil {
		return "", fmt.Errorf("set -against to the postgres program of an installation with pgvector: %w", err)
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// startPostgres creates a database in a new subdirectory of parent, and connects to it.
func startPostgres(ctx context.Context, program, parent string) (*postgres, error) {
	dir, err := os.MkdirTemp(parent, "cairn-bench-postgres")
	if err != nil {
		return nil, err
	}
	p := &postgres{dir: dir}
	if err := p.start(ctx, program); err != nil {
		p.stop()
		return nil, fmt.Errorf("starting PostgreSQL: %w\n%s", err, &p.log)
	}
	return p, nil
}

// command prepares one of PostgreSQL's programs.
func (p *postgres) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, append(args, "-D", "data")...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.dir, &p.log, &p.log
	harness.RunUnprivileged(cmd)
	return cmd
}

func (p *postgres) start(ctx context.Context, program string) error {
	password := rand.Text()
	port, err := testnode.FreePort()
	err = errors.Join(err, os.WriteFile(filepath.Join(p.dir, "password"), []byte(password), 0o600))
	err = errors.Join(err, harness.ChownUnprivileged(filepath.Join(p.dir, "password")), harness.ChownUnprivileged(p.dir))
	if err != nil {
		return err
	}
	// The locale C sorts by bytes, as Cairn does.
	initdb := p.command(filepath.Join(filepath.Dir(program), "initdb"),
		"--username=bench", "--pwfile=password", "--auth=scram-sha-256", "--locale=C", "--encoding=UTF8", "--no-sync")
	if err := initdb.Run(); err != nil {
		return fmt.Errorf("initdb (root runs it as nobody, who needs access to it and to -dir): %w", err)
	}
	p.log.Reset()
	args := []string{"-p", strconv.Itoa(port)}
	for _, setting := range postgresSettings {
		args = append(args, "-c", setting)
	}
	server := p.command(program, args...)
	if err := server.Start(); err != nil {
		return err
	}
	p.server = server
	// With binary_parameters, a query takes one round trip, and a vector is not parsed from text.
	p.db, err = sql.Open("postgres", fmt.Sprintf(
		"host=127.0.0.1 port=%d user=bench password=%s dbname=postgres sslmode=disable binary_parameters=yes", port, password))
	if err != nil {
		return err
	}
	if err := poll.Retry(ctx, time.Minute, func() (err error) { p.conn, err = p.db.Conn(ctx); return err }); err != nil {
		return err
	}
	return p.conn.QueryRowContext(ctx, "SELECT pg_backend_pid(), current_setting('server_version')").Scan(&p.backend, &p.version)
}

// stop ends the server and removes its data.
func (p *postgres) stop() {
	if p.conn != nil {
		p.conn.Close()
	}
	if p.db != nil {
		p.db.Close()
	}
	if p.server != nil {
		_ = p.server.Process.Signal(syscall.SIGQUIT) // immediate shutdown
		_ = p.server.Wait()
	}
	os.RemoveAll(p.dir)
}

func (p *postgres) exec(ctx context.Context, statements ...string) error {
	for _, s := range statements {
		if _, err := p.conn.ExecContext(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// load creates a table and copies rows into it.
func (p *postgres) load(ctx context.Context, table, columns string, count int, row func(i int) []any) error {
	if err := p.exec(ctx, fmt.Sprintf("CREATE TABLE %s (%s)", table, columns)); err != nil {
		return err
	}
	tx, err := p.conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	copyIn, err := tx.PrepareContext(ctx, "COPY "+table+" FROM STDIN")
	if err != nil {
		return err
	}
	defer copyIn.Close()
	for i := range count {
		if _, err := copyIn.ExecContext(ctx, row(i)...); err != nil {
			return err
		}
	}
	if _, err := copyIn.ExecContext(ctx); err != nil { // ends the copy
		return err
	}
	return tx.Commit()
}

// query returns the cells of all rows. The statement is parsed and planned each time, as a query
// of Cairn is.
func (p *postgres) query(ctx context.Context, statement string, args ...any) (cells []string, err error) {
	rows, err := p.conn.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", statement, err)
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	row, targets := make([]string, len(columns)), make([]any, len(columns))
	for i := range row {
		targets[i] = &row[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		cells = append(cells, row...)
	}
	return cells, rows.Err()
}
