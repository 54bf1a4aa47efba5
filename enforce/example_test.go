package enforce_test

import (
	"fmt"
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/meter"
)

// A node receives 100 requests/s. Its own base is 20/s, and it has borrowed another 30/s for two
// seconds. The limiter lowers its rate when the loan ends, even if the node never calls it again.
func Example() {
	const unit, class = allocator.Unit, 0
	var now int64 // a real node reads CLOCK_BOOTTIME
	limiter := enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, now)
	limiter.Schedule().Set(now, []bucket.Step{
		{Until: int64(2 * time.Second), Total: 50 * unit, Classes: []allocator.Rate{50 * unit}},
		{Until: math.MaxInt64, Total: 20 * unit, Classes: []allocator.Rate{20 * unit}},
	})
	estimator := meter.New(meter.Config{})
	estimator.Update(now, 0)

	counts := make([]enforce.Counts, 1)
	var demand allocator.Rate
	for second := 1; second <= 4; second++ {
		admitted := 0
		for request := 1; request <= 100; request++ {
			// The request path, on any goroutine.
			now += int64(10 * time.Millisecond)
			if limiter.Decide(now, class, 1).OK {
				admitted++
			}
			// The control loop, every 50 ms. The node computes its next schedule from the demand.
			if request%5 == 0 {
				before := counts[class].Offered
				limiter.Counts(counts)
				demand, _ = estimator.Update(now, counts[class].Offered-before)
			}
		}
		fmt.Printf("second %d: admitted %d, demand %d/s\n", second, admitted, demand/unit)
	}
	// Output:
	// second 1: admitted 49, demand 100/s
	// second 2: admitted 50, demand 100/s
	// second 3: admitted 20, demand 100/s
	// second 4: admitted 20, demand 100/s
}
