package bubble

import (
	"sync"
	"testing"
	"time"
)

// With synctest.Test and -race, this test crashes the process.
func TestTimersFireOnManyGoroutines(t *testing.T) {
	Test(t, func(*testing.T) {
		var wg sync.WaitGroup
		for range 20 {
			wg.Go(func() {
				for range 10000 {
					<-time.After(0)
				}
			})
		}
		wg.Wait()
	})
}
