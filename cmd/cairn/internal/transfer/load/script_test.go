package load

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestScriptErrorIsNotRetried(t *testing.T) {
	testScriptErrors(t, testnode.StartCairn(t))
}

// Redis does not mark the errors of scripts.
func TestScriptErrorOfRedisIsNotRetried(t *testing.T) {
	testScriptErrors(t, testnode.StartRedis(t))
}

func testScriptErrors(t *testing.T, target *testnode.Node) {
	// The script writes, and returns its arguments as errors, one for each attempt.
	const script = `local text = ARGV[redis.call('INCR', KEYS[1])] return text and redis.error_reply(text)`
	for i, test := range []struct {
		replies  []string
		attempts int
	}{
		{[]string{"TRYAGAIN rate limit"}, 1},
		{[]string{"LOADING the cart"}, 1},
		{[]string{resp.ErrSlotMoving + " script: on @user_script:1."}, 1},
		{[]string{resp.ErrTryAgain, resp.ErrLoading, "CLUSTERDOWN in the script"}, 1},
		{[]string{"MOVED 1 " + target.Addr()}, 1},
		{[]string{"ASK 1 " + target.Addr()}, 1},
	} {
		key := fmt.Sprint("attempts", i)
		err := loadRecords(t, target, func(yield func([]string) error) error {
			// A later command for the key must not make the error pass for an overtaken rejection.
			return cmp.Or(yield(append([]string{"eval", script, "1", key}, test.replies...)), yield([]string{"PERSIST", key}))
		})
		wantError(t, err, test.replies[test.attempts-1])
		if got := run(t, target, "GET "+key).Int(); got != int64(test.attempts) {
			t.Errorf("%q: the script ran %d times, want %d", test.replies, got, test.attempts)
		}
	}
}
