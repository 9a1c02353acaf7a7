package conncmd

import (
	"bytes"
	"context"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/handlers/modules"
	"github.com/cairndb/cairn/server/resp"
)

const errWrongPass = "WRONGPASS invalid username-password pair or user is disabled."

const errSlowLogin = "ERR too many wrong passwords from this address: authenticate outside of MULTI"

// login authenticates the session and replies. It first delays if the client's address has sent
// wrong passwords.
func login(c *command.Ctx, name string, password []byte, onSuccess func(*command.Ctx)) {
	finish := func(c *command.Ctx) {
		if c.Authenticate(name, password) {
			onSuccess(c)
		} else {
			c.Out.Error(errWrongPass)
		}
	}
	wait := c.Node.LoginWait(c.Origin(), name, password)
	delay := func(ctx context.Context) { _ = wake.Sleep(ctx, wait) }
	switch {
	case wait == 0:
		finish(c)
	case c.Nested():
		c.Out.Error(errSlowLogin)
	case c.Node.Users.Authenticate(name, password) == nil:
		record := c.FailLoginAfter(name, wait)
		c.AwaitDelay(delay, func(c *command.Ctx) {
			record()
			c.Out.Error(errWrongPass)
		})
	default:
		password = bytes.Clone(password)
		c.AwaitDelay(delay, finish)
	}
}

// helloOptions are the arguments of HELLO after the protocol version.
type helloOptions struct {
	user, name     string
	password       []byte
	login, setName bool
}

func hello(c *command.Ctx) {
	proto := int64(0)
	if len(c.Args) > 1 {
		v, ok := types.ParseInt(c.Args[1])
		if !ok {
			c.Out.Error("ERR Protocol version is not an integer or out of range")
			return
		}
		if v != 2 && v != 3 {
			c.Out.Error("NOPROTO unsupported protocol version")
			return
		}
		proto = v
	}
	o, ok := parseHello(c)
	if !ok {
		return
	}
	greet := func(c *command.Ctx) { greetClient(c, proto, o) }
	if o.login {
		login(c, o.user, o.password, greet)
		return
	}
	greet(c)
}

func greetClient(c *command.Ctx, proto int64, o helloOptions) {
	if !c.Authenticated(c.Node) {
		c.Out.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	}
	if o.setName {
		c.SetName(o.name)
	}
	if proto != 0 {
		c.Out.Proto3 = proto == 3
		c.PublishState()
	}
	writeHello(c)
}

func parseHello(c *command.Ctx) (o helloOptions, ok bool) {
	for i := 2; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "auth") && more >= 2:
			o.login, o.user, o.password = true, string(c.Args[i+1]), c.Args[i+2]
			i += 2
		case c.ArgIs(i, "setname") && more >= 1:
			if !printable(c.Args[i+1]) {
				c.Out.Error(errClientName)
				return o, false
			}
			o.setName, o.name = true, string(c.Args[i+1])
			i++
		default:
			c.Out.Error("ERR Syntax error in HELLO option '" + string(resp.CString(c.Args[i])) + "'")
			return o, false
		}
	}
	return o, true
}

func writeHello(c *command.Ctx) {
	w := &c.Out
	zone := c.Node.Config.AvailabilityZone()
	if zone == "" {
		w.Map(7)
	} else {
		w.Map(8)
	}
	pair := func(name, value string) {
		w.BulkString(name)
		w.BulkString(value)
	}
	pair("server", "redis")
	pair("version", c.Node.Config.RedisVersion().String())
	w.BulkString("proto")
	w.Int(int64(protocolVersion(c.Session)))
	w.BulkString("id")
	w.Int(int64(c.ID))
	pair("mode", command.ModeName(c.Node))
	role := command.RoleName(c.Node)
	if role == "slave" {
		role = "replica"
	}
	pair("role", role)
	w.BulkString("modules")
	modules.WriteList(w, c.Node.Config.RedisVersion())
	if zone != "" {
		pair("availability_zone", zone)
	}
}

// protocolVersion returns the connection's protocol version.
func protocolVersion(s *command.Session) int {
	if s.Out.Proto3 {
		return 3
	}
	return 2
}

func runAuth(c *command.Ctx) {
	user, password := acl.Default, c.Args[1]
	switch len(c.Args) {
	case 2:
		if c.Node.Users.Default().Permissions().NoPass {
			c.Out.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
			return
		}
	case 3:
		user, password = string(c.Args[1]), c.Args[2]
	default:
		c.SyntaxError()
		return
	}
	login(c, user, password, func(c *command.Ctx) { c.Out.OK() })
}
