package expiry

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
)

// OptionArg returns the expiration options of HGETEX and HSETEX. extra is the option that
// takes no time argument.
func OptionArg(extra arg.Doc) arg.Doc {
	return arg.OneOf("expiration", arg.Integer("seconds").After("EX"), arg.Integer("milliseconds").After("PX"),
		arg.UnixTime("unix-time-seconds").After("EXAT"), arg.UnixTime("unix-time-milliseconds").After("PXAT"), extra).Opt()
}

// Rows builds the expiration rows that hash fields and set members have in common.
type Rows struct {
	Group, Since string
	Read, Expire string        // complexity texts
	Adds         command.Flags // extra flags of rows that set an expiry
	Long         func(args [][]byte, rec engine.Record) bool
	Elements     arg.Doc
}

// Expiry returns the row of a command that sets expiry times, such as HEXPIRE.
func (r *Rows) Expiry(name, summary string, run func(*command.Ctx), time arg.Doc) *command.Command {
	return &command.Command{
		Name: name, Arity: -6, Flags: command.Write | command.Fast | r.Adds, Run: run, Long: r.Long,
		Group: r.Group, Since: r.Since, Complexity: r.Expire,
		Categories: []string{r.Group},
		Summary:    summary,
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			time,
			arg.OneOf("condition", arg.Token("nx", "NX"), arg.Token("xx", "XX"), arg.Token("gt", "GT"), arg.Token("lt", "LT")).Opt(),
			r.Elements,
		},
	}
}

// Time returns the row of a command that reads expiry times, such as HTTL.
func (r *Rows) Time(name, summary string, run func(*command.Ctx), tips ...string) *command.Command {
	return &command.Command{
		Name: name, Arity: -5, Flags: command.ReadOnly | command.Fast, Run: run,
		Group: r.Group, Since: r.Since, Complexity: r.Read,
		Categories: []string{r.Group},
		Summary:    summary,
		Tips:       tips,
		Keys:       []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0), r.Elements},
	}
}

// Persist returns the row of a command that removes expiry times, such as HPERSIST.
func (r *Rows) Persist(name, summary string, run func(*command.Ctx)) *command.Command {
	return &command.Command{
		Name: name, Arity: -5, Flags: command.Write | command.Fast, Run: run,
		Group: r.Group, Since: r.Since, Complexity: r.Read,
		Categories: []string{r.Group},
		Summary:    summary,
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args:       []arg.Doc{arg.Key("key", 0), r.Elements},
	}
}
