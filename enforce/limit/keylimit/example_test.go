package keylimit_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit/keylimit"
)

// Each account may reset its password twice an hour.
func ExampleLimits_Decide() {
	// A program calls subak.Open instead.
	node, err := subak.OpenForTest(subak.Config{
		KeyLimits: []subak.KeyLimit{{Name: "reset", Limit: "2/h"}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	for range 3 {
		d, err := node.Keys().Decide(context.Background(), keylimit.Call{Limit: "reset"}, "ann")
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(d.OK, d.Remaining)
		d.Done()
	}
	// Output:
	// true 1
	// true 0
	// false 0
}

// Wait blocks until the key has capacity, but fails at once if that would take too long.
func ExampleLimits_Wait() {
	// A program calls subak.Open instead.
	node, err := subak.OpenForTest(subak.Config{
		KeyLimits: []subak.KeyLimit{{Name: "export", Limit: "1/h", Sliding: true}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close(context.Background())

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 2 {
		d, err := node.Keys().Wait(ctx, keylimit.Call{Limit: "export"}, "ann")
		fmt.Println(err)
		d.Done()
	}
	// Output:
	// <nil>
	// keylimit: export: limit: the wait would exceed the deadline: context deadline exceeded
}
