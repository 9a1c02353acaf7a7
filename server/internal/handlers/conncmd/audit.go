package conncmd

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/audit"
)

// A node sees only the ordinary writes of which a tool's operation consists, so the tool reports
// the operation on the user's connection. ACL rules must not be able to suppress the report.
var auditCommands = []*command.Command{{
	Name: "cairn.audit", Arity: -4, Flags: proxyFlags, Run: reportOperation,
	Categories: []string{"connection"}, Group: "connection", Since: "1.0.0", Complexity: "O(1)",
	Summary: "Records a destructive operation in the audit log. Used by the proxy, the console and other cairn commands.",
	Args:    []arg.Doc{arg.String("operation"), arg.String("result"), arg.String("name").Many()},
}}

var (
	reportedOperations = []string{
		"flushdb", "flushall", "keys|delete", "load|flushdb", "load|flushall", "restore|exact",
		"console|delete", "console|edit", "console|rename",
	}
	reportedResults = []audit.Result{audit.Started, audit.OK, audit.Failed}
)

func reportOperation(c *command.Ctx) {
	const maxNames = 128
	operation, result, names := strings.ToLower(string(c.Args[1])), audit.Result(strings.ToLower(string(c.Args[2]))), c.Args[3:]
	if !slices.Contains(reportedOperations, operation) || !slices.Contains(reportedResults, result) || len(names) > maxNames {
		c.SyntaxError()
		return
	}
	if c.Node.Audit.Enabled(audit.Admin) {
		e := c.AuditEvent(audit.Admin, operation)
		e.Result, e.Reported = result, true
		for _, name := range names {
			e.Args = append(e.Args, audit.Text(name))
		}
		c.Node.Audit.Record(e)
	}
	c.Out.OK()
}
