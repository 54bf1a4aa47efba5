// Command probe times decisions for package counters, which builds it with and without metrics
// counters. It uses a fake clock, so that the cost of reading a real clock does not mask the cost
// of the counters. Each input line has a number of decisions and of goroutines; each output line
// has the nanoseconds that the decisions took.
package main

import (
	"bufio"
	"fmt"
	"math"
	"os"
	"sync"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
)

const (
	high = 1_000_000_000 // units per second; no loop reaches this rate
	each = 40            // nanoseconds by which the fake clock advances per decision
)

func main() {
	now := int64(1e9)
	l := enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, now)
	r := allocator.Rate(high) * allocator.Unit
	l.Schedule().Set(now, []bucket.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r / 2, r / 2}}})
	now += int64(time.Second) // fills the buckets, so that cores lease tokens immediately
	for s := bufio.NewScanner(os.Stdin); s.Scan(); {
		var n, goroutines int
		if _, err := fmt.Sscan(s.Text(), &n, &goroutines); err != nil || goroutines < 1 {
			fmt.Fprintln(os.Stderr, "probe: want a number of decisions and one of goroutines")
			os.Exit(2)
		}
		fmt.Println(int64(decide(l, now, n/goroutines, goroutines)))
		now += int64(n/goroutines) * each
	}
}

// decide makes n decisions for the first class on each of the goroutines, with the fake clock
// starting at now. It returns the elapsed wall time.
func decide(l *enforce.Limiter, now int64, n, goroutines int) time.Duration {
	gate := make(chan struct{})
	var wg sync.WaitGroup
	for range goroutines {
		wg.Go(func() {
			<-gate
			for i := range int64(n) {
				l.DecideRequest(now+i*each, &enforce.Request{Cost: 1}, nil)
			}
		})
	}
	start := time.Now()
	close(gate)
	wg.Wait()
	return time.Since(start)
}
