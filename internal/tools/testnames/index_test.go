package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestSuitesAndTheirTestsAreFound(t *testing.T) {
	x := index{}
	for name, source := range map[string]string{
		"a/plain_test.go":  "package a; func TestPlain() { slow := 1 }; func TestSized() { seeds() }",
		"a/helper_test.go": "package a; func seeds() int { return tier.Pick(1, 2, 3) }",
		"a/alloc_test.go":  "//go:build linux && !race\n\npackage a; func TestAllocations() {}",
		"b/slow_test.go":   "//go:build slow && !race\n\npackage b; func TestMain() {}; func FuzzSlow() {}",
		"c/two_test.go":    "//go:build linux && sdks && figures\n\npackage c; func TestDelay() { tier.Pick(1, 2, 3) }",
		"c/shared_test.go": "//go:build helpers || sdks\n\npackage c; func start() {}",
	} {
		if err := x.read(name, source); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := fmt.Sprint(x.suites()), "[sdks-figures slow]"; got != want {
		t.Errorf("suites: got %s, want %s", got, want)
	}
	for properties, want := range map[string]string{
		"slow":           "[FuzzSlow] [./b]",
		"slow tier.Pick": "[FuzzSlow TestSized] [./a ./b]",
		"sdks-figures":   "[TestDelay] [./c]",
		"sdks":           "[] []",
	} {
		if got := fmt.Sprint(x.find(strings.Fields(properties))); got != want {
			t.Errorf("%s: got %s, want %s", properties, got, want)
		}
	}
}
