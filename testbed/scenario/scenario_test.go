package scenario

import (
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/evidence"
)

func TestEveryFileCanBeRun(t *testing.T) {
	all, err := Files()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		for _, v := range s.Variants {
			resolved := s.For(evidence.Variant(v.Name))
			if rates, err := resolved.Rates(); err != nil || len(rates) == 0 {
				t.Errorf("%s: rates %v, %v", s.Name, rates, err)
			}
		}
	}
}

func TestTheWholeListFitsInTwentyFiveMinutes(t *testing.T) {
	all, err := Files()
	if err != nil {
		t.Fatal(err)
	}
	var list, ci time.Duration
	short := 0
	for _, s := range all {
		if s.ByDefault() {
			t.Logf("%-20s %v", s.Name, s.Planned())
			list += s.Planned()
		}
		if s.CI {
			short++
			ci += s.Planned()
		}
	}
	if list > 24*time.Minute {
		t.Errorf("the list takes %v, want at most 24m", list)
	}
	t.Logf("list %v, ci %v", list, ci)
	if short != 5 || ci > 120*time.Second {
		t.Errorf("%d scenarios in CI take %v, want exactly 5 and at most 120s", short, ci)
	}
}
