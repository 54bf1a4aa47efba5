//go:build !race

package node

import (
	"flag"
	"testing"
)

// The tests mostly sleep until loan terms expire, so more of them can run in parallel than there
// are cores. The higher default is not used with the race detector, which makes the tests
// CPU-bound. A -parallel flag overrides it.
func init() {
	testing.Init()
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
}
