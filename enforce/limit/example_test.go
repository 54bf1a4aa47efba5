package limit_test

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/limit"
)

// budgets looks up limiters by name, for these examples. A real program does not need such a type,
// because it gets its handles from its embedded node.
type budgets map[string]*enforce.Limiter

func (b budgets) Limiter(budget, class string) (*enforce.Limiter, int, bool) {
	return b[budget], 0, b[budget] != nil && class == "work"
}

// newSet returns a set with one budget of 100 units per second, whose bucket is full.
func newSet() *limit.Set {
	start := time.Now()
	now := func() int64 { return int64(time.Since(start)) }
	l := enforce.NewLimiter(enforce.LimiterConfig{
		Classes: 1, Tenants: []enforce.TenantConfig{{Share: 100_000}}, // each tenant gets a tenth of the rate
	}, now())
	r := 100 * allocator.Unit
	l.Schedule().Set(now(), []bucket.Step{{Until: math.MaxInt64, Total: r, Classes: []allocator.Rate{r}}})
	start = start.Add(-2 * time.Second) // advance the clock by two seconds, so that the bucket is full
	return limit.NewSet(limit.Config{Limits: budgets{"origin": l}, Now: now})
}

func ExampleClass_Allow() {
	class, err := newSet().Class("origin", "work")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(class.AllowN(60), class.AllowN(60))
	// Output: true false
}

func ExampleClass_Wait() {
	class, err := newSet().Class("origin", "work")
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for range 3 {
		if err := class.WaitN(ctx, 40); err != nil { // the third call has to wait for its tokens
			fmt.Println(err)
		}
	}
	fmt.Println("done")
	// Output: done
}

func ExampleClass_Reserve() {
	class, err := newSet().Class("origin", "work")
	if err != nil {
		fmt.Println(err)
		return
	}
	r := class.Reserve(60)
	fmt.Println(r.OK(), class.Reserve(60).OK())
	r.Cancel()
	fmt.Println(class.Reserve(60).OK())
	// Output:
	// true false
	// true
}

func ExampleClass_For() {
	class, err := newSet().Class("origin", "work")
	if err != nil {
		fmt.Println(err)
		return
	}
	greedy, modest := class.For("greedy"), class.For("modest")
	admitted := 0
	for range 50 {
		if greedy.Allow() {
			admitted++
		}
	}
	fmt.Println("a few of fifty:", admitted < 15)
	fmt.Println(modest.Allow())
	// Output:
	// a few of fifty: true
	// true
}

// Names are looked up once, when the handle is created, so a misspelled name is detected at
// startup.
func ExampleSet_Class() {
	_, err := newSet().Class("origin", "works")
	fmt.Println(err)
	// Output: limit: no such budget or class: origin/works
}
