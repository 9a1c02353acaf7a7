package console

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// subscribe returns a function that waits for the next batch with content, and the response.
func (v *testClient) subscribe(kind, names string) (next func() batch, body io.Closer) {
	v.t.Helper()
	response := v.request(http.MethodPost, "subscribe", nil, strings.NewReader(fmt.Sprintf(`{"kind":%q,"names":%q}`, kind, names)))
	v.t.Cleanup(func() { _ = response.Body.Close() })
	decoder := json.NewDecoder(response.Body)
	return func() (b batch) {
		for len(b.Messages) == 0 && b.Error == "" {
			if err := decoder.Decode(&b); err != nil {
				v.t.Fatal(err)
			}
		}
		return b
	}, response.Body
}

func TestPubSub(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, startCluster(t, 2)[0].Addr())
	for kind, names := range map[string]string{"channel": `a "{b}\xff"`, "pattern": "*", "shard": `a a "{b}\xff"`} {
		next, body := v.subscribe(kind, names)
		for channel, text := range map[string]string{"a": strings.Repeat("x", 50*maxMessage), `"{b}\xff"`: ""} {
			mustPost[m](v, "publish", m{"channel": channel, "text": text, "shard": kind == "shard"})
			if b := next(); len(b.Messages) != 1 || b.Messages[0].Channel.Text != channel || b.Messages[0].Payload != cellOf(text, maxMessage) {
				t.Errorf("%s %s: got %+v", kind, channel, b)
			}
		}
		_ = body.Close()
		poll.Until(t, "the subscription ends with its request", func() bool {
			return mustPost[map[string]int](v, "publish", m{"channel": "a", "shard": kind == "shard"})["receivers"] == 0
		})
	}
	next, _ := v.subscribe("channel", "c")
	mustPost[m](v, "logout", m{})
	if b := next(); b.Error != "the session has ended" {
		t.Errorf("after the logout: got %+v", b)
	}
}

func TestInboxKeepsNewest(t *testing.T) {
	testnode.Parallel(t)
	var in inbox
	for i := range int64(maxBatch + 7) {
		in.add(message{At: i})
	}
	if b := in.take(); len(b.Messages) != maxBatch || b.Dropped != 7 || b.Messages[0].At != 7 {
		t.Errorf("got %d messages from %d, and %d dropped", len(b.Messages), b.Messages[0].At, b.Dropped)
	}
}
