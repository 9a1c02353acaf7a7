// Package handlers builds the command table from the command families.
// The package is not a stable API.
//
// Each family is a package in server/internal/handlers that holds its rows, its handlers and its
// test data. The tests in this package cover the table as a whole, and run the data-driven tests of
// all families, so that only one test binary has to link them.
package handlers

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/handlers/aclcmd"
	"github.com/cairndb/cairn/server/internal/handlers/admincmd"
	"github.com/cairndb/cairn/server/internal/handlers/arraycmd"
	"github.com/cairndb/cairn/server/internal/handlers/backupcmd"
	"github.com/cairndb/cairn/server/internal/handlers/clustercmd"
	"github.com/cairndb/cairn/server/internal/handlers/conncmd"
	"github.com/cairndb/cairn/server/internal/handlers/countmincmd"
	"github.com/cairndb/cairn/server/internal/handlers/feedcmd"
	"github.com/cairndb/cairn/server/internal/handlers/filtercmd"
	"github.com/cairndb/cairn/server/internal/handlers/geocmd"
	"github.com/cairndb/cairn/server/internal/handlers/hashcmd"
	"github.com/cairndb/cairn/server/internal/handlers/infocmd"
	"github.com/cairndb/cairn/server/internal/handlers/jsoncmd"
	"github.com/cairndb/cairn/server/internal/handlers/keycmd"
	"github.com/cairndb/cairn/server/internal/handlers/listcmd"
	"github.com/cairndb/cairn/server/internal/handlers/pubsubcmd"
	"github.com/cairndb/cairn/server/internal/handlers/replcmd"
	"github.com/cairndb/cairn/server/internal/handlers/scriptcmd"
	"github.com/cairndb/cairn/server/internal/handlers/searchcmd"
	"github.com/cairndb/cairn/server/internal/handlers/sentinelcmd"
	"github.com/cairndb/cairn/server/internal/handlers/seriescmd"
	"github.com/cairndb/cairn/server/internal/handlers/setcmd"
	"github.com/cairndb/cairn/server/internal/handlers/streamcmd"
	"github.com/cairndb/cairn/server/internal/handlers/stringcmd"
	"github.com/cairndb/cairn/server/internal/handlers/suggestcmd"
	"github.com/cairndb/cairn/server/internal/handlers/tdigestcmd"
	"github.com/cairndb/cairn/server/internal/handlers/topkcmd"
	"github.com/cairndb/cairn/server/internal/handlers/vectorsetcmd"
	"github.com/cairndb/cairn/server/internal/handlers/zsetcmd"
)

// Families returns the rows of every command family.
func Families() [][]*command.Command {
	return [][]*command.Command{
		command.Transactions(),
		aclcmd.Commands(),
		admincmd.Commands(),
		arraycmd.Commands(),
		backupcmd.Commands(),
		clustercmd.Commands(),
		conncmd.Commands(),
		countmincmd.Commands(),
		feedcmd.Commands(),
		filtercmd.Commands(),
		geocmd.Commands(),
		hashcmd.Commands(),
		infocmd.Commands(),
		jsoncmd.Commands(),
		keycmd.Commands(),
		listcmd.Commands(),
		pubsubcmd.Commands(),
		replcmd.Commands(),
		scriptcmd.Commands(),
		searchcmd.Commands(),
		sentinelcmd.Commands(),
		seriescmd.Commands(),
		setcmd.Commands(),
		streamcmd.Commands(),
		stringcmd.Commands(),
		suggestcmd.Commands(),
		tdigestcmd.Commands(),
		topkcmd.Commands(),
		vectorsetcmd.Commands(),
		zsetcmd.Commands(),
	}
}

// NewTable returns a table of all commands under their standard names.
func NewTable() *command.Table { return command.NewTable(Families()...) }

// LoadTable returns the table for a node: all commands, with the rename-command directives applied.
func LoadTable(conf *config.Config, log *slog.Logger) (*command.Table, error) {
	t := NewTable()
	for _, r := range conf.Renames() {
		switch err := t.Rename(r.From, r.To); {
		case errors.Is(err, command.ErrNoSuchCommand): // it may exist only in Redis
			log.Warn("rename-command names an unknown command and is ignored", "name", r.From)
		case err != nil:
			return nil, fmt.Errorf("rename-command %s: %w", r.From, err)
		}
	}
	return t, nil
}
