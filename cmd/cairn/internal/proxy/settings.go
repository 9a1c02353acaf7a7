package proxy

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unique"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// maxSetting limits a request that a session has to remember.
const maxSetting = 64 << 10

// loginState is whether the nodes accept a session's commands.
type loginState uint8

const (
	loginUnknown loginState = iota
	loginRequired
	loggedIn
)

// settings is the connection state that all links of a session share, as the requests that
// establish it.
type settings struct {
	labels
	login      loginState
	namespace  *namespace // of the user, or nil
	noDatabase bool       // see loseDatabase
	resp3      bool
	auth, db   [][]byte
	options    map[string][][]byte // names and other options that do not affect results
	// plainScan is set if CAIRN.KEYS SCAN shows the user less than SCAN does.
	plainScan bool
	// cachedIdentity is the result of identity, or zero.
	cachedIdentity unique.Handle[string]
}

// identity is equal for sessions whose links a node treats alike.
func (s *settings) identity() unique.Handle[string] {
	if s.cachedIdentity == (unique.Handle[string]{}) {
		requests := [][][]byte{s.auth, s.db}
		for _, name := range slices.Sorted(maps.Keys(s.options)) {
			requests = append(requests, s.options[name])
		}
		b := strconv.AppendBool(make([]byte, 0, 256), s.resp3)
		for _, args := range requests {
			b = appendHeader(b, '*', int64(len(args)))
			for _, arg := range args {
				b = append(appendHeader(b, '$', int64(len(arg))), arg...)
			}
		}
		sum := sha256.Sum256(b)
		s.cachedIdentity = unique.Make(string(sum[:]))
	}
	return s.cachedIdentity
}

// requireLogin guards the replies that the proxy makes up itself.
func (s *session) requireLogin() error {
	if s.login != loggedIn {
		s.dropLinks() // a new link shows whether a password is still required
		if _, err := s.fetch(&op{args: words("HELLO"), slot: anyNode}); err != nil {
			return s.deny(err)
		}
	}
	if s.login != loggedIn {
		return replyError(resp.ErrNoAuth)
	}
	return nil
}

// changeSetting lets one node check a request, and then repeats it on the other links.
func (s *session) changeSetting(r *route, args [][]byte) error {
	if err := s.reserveSetting(args); err != nil {
		return s.deny(err)
	}
	v, l, err := s.checkSetting(args)
	if err != nil {
		return err
	}
	if err := s.adopt(r.Name, args, l); err != nil {
		return err
	}
	if r.Name == "hello" {
		s.writeHello(v)
	} else {
		s.out.Write(v)
	}
	return nil
}

// deny ends the session after the reply err. A client does not expect SELECT or MULTI to fail
// temporarily, so its next requests would run in the wrong state.
func (s *session) deny(err error) error {
	s.denied = err
	return err
}

func (s *session) denyOn(l *link, rejection string) error {
	return s.deny(replyError(fmt.Sprintf("%s (on node %s)", rejection, l.addr)))
}

func (s *session) reserveSetting(args [][]byte) error {
	if sizeOf(args) > maxSetting {
		return replyError("ERR cairn proxy limits names and credentials to 64 KiB")
	}
	size := sizeOf(args) + sizeOf(s.auth)
	for _, option := range s.options {
		size += sizeOf(option)
	}
	if !s.settingsMemory.resize(int64(max(0, size-1<<10))) { // sessionBytes covers the usual size
		return errMemory
	}
	return nil
}

// adopt records a setting that has succeeded on one link, and applies it to the others.
func (s *session) adopt(name string, args [][]byte, applied *link) error {
	s.record(name, command.CopyArgs(args))
	isLogin, before := name == "auth" || name == "hello", s.namespace
	s.namespace = s.namespaces[s.userName()]
	for _, l := range slices.Clone(s.links) {
		if l.unverified != nil || l != applied && (l.node.silentSince.Load() != 0 || s.repeatSetting(l, args) != nil) ||
			isLogin && s.confine(l) != nil {
			s.drop(l)
			continue
		}
		l.loggedIn = true
	}
	if s.denied != nil || s.subscription == nil {
		return s.denied
	}
	if s.namespace != before {
		return s.deny(replyError("ERR a subscribed client cannot change its namespace"))
	}
	s.subscription.link.send(args)
	if v, err := s.subscriptionReply(); err != nil || v.isError() {
		return errSubscriptionLost
	}
	return nil
}

func (s *settings) record(name string, args [][]byte) {
	s.login, s.cachedIdentity = loggedIn, unique.Handle[string]{}
	switch name {
	case "auth":
		s.auth, s.plainScan = args, false
		s.user, _ = credentials(args)
	case "select":
		if s.db, s.noDatabase = args, false; string(args[1]) == "0" {
			s.db = nil
		}
	case "hello":
		s.recordHello(args)
	case "client|setinfo":
		name += "|" + strings.ToLower(string(args[2]))
		fallthrough
	default:
		if s.options == nil {
			s.options = map[string][][]byte{}
		}
		s.options[name] = args
		s.labels.set(name, args[len(args)-1])
	}
}

func (s *settings) recordHello(args [][]byte) {
	if len(args) > 1 {
		s.resp3 = string(args[1]) == "3"
	}
	for i := 2; i+1 < len(args); i += 2 {
		if command.EqualFold(args[i], "auth") {
			s.record("auth", append(words("AUTH"), args[i+1:i+3]...))
			i++
		} else {
			s.record("client|setname", append(words("CLIENT", "SETNAME"), args[i+1]))
		}
	}
}

func (s *session) writeHello(v value) {
	s.writeWithFields(v, map[string]string{
		"id":   ":" + strconv.FormatInt(s.id, 10) + "\r\n",
		"mode": "$10\r\nstandalone\r\n",
		"role": "$6\r\nmaster\r\n",
	})
}

func (s *session) reset(*route, [][]byte) error {
	s.dropState(true)
	s.out.WriteString("+RESET\r\n")
	s.connect()
	return nil
}
