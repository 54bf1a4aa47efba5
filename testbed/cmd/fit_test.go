//go:build linux

package main

import (
	"testing"

	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

func TestFitChoosesTheLargestSizeThatTheMachineCarries(t *testing.T) {
	all, err := scenario.Files()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		if s.Trace != nil {
			continue
		}
		for _, c := range []struct {
			rate int64
			size int
			fits bool
		}{{need(s), 100, true}, {need(s) - 1, 90, true}, {need(s.Sized(50)), 50, true}, {1, smallest, false}} {
			if size, fits := largestSize(&s, evidence.Machine{Rate: c.rate}); size != c.size || fits != c.fits {
				t.Errorf("%s at %d/s: size %d, fits %v, want %d, %v", s.Name, c.rate, size, fits, c.size, c.fits)
			}
		}
	}
}
