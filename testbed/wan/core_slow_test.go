//go:build slow && linux

package wan

import (
	"testing"
	"time"
)

func TestSetEditsTheRulesOfEveryPairOfTwoHosts(t *testing.T) {
	n := network(t, Config{Hosts: []string{"a", "b", "c"}})
	var seen [][2]int
	n.Set(func(src, dst int, r *Rule) {
		seen = append(seen, [2]int{src, dst})
		r.Delay += time.Duration(src*10 + dst)
	})
	want := [][2]int{{0, 1}, {0, 2}, {1, 0}, {1, 2}, {2, 0}, {2, 1}}
	if len(seen) != len(want) {
		t.Fatalf("called for %v, want %v", seen, want)
	}
	n.Set(func(src, dst int, r *Rule) {
		if r.Delay != time.Duration(src*10+dst) {
			t.Errorf("%d to %d: the edit before left %v", src, dst, r.Delay)
		}
	})
}
