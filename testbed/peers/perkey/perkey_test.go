package perkey

import (
	"testing"

	"github.com/subak-io/subak/testbed/peers/measure"
)

func TestEveryCaseGivesItsFigures(t *testing.T) {
	for _, c := range (Scale{Decisions: 500, Batches: 1, Few: 200, Many: 2000, Flood: 1000, Smoke: true}).Cases() {
		f, err := c.Run(t.Context(), 1, nil)
		if err != nil {
			t.Error(err)
			continue
		}
		for _, cl := range c.Expectations {
			if r := cl.Check(f); r.State == measure.Missing {
				t.Errorf("%s: %s", cl.ID, r.Why)
			}
		}
	}
}
