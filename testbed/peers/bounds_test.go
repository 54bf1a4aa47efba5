package main

import (
	"testing"

	"github.com/subak-io/subak/testbed/peers/measure"
)

func TestEverySpeedRatioHasABoundBeyondItsRecord(t *testing.T) {
	cases, _, err := new(options).cases()
	if err != nil {
		t.Fatal(err)
	}
	unused := records()
	for _, c := range cases {
		for _, e := range c.Expectations {
			r, recorded := unused[e.ID]
			delete(unused, e.ID)
			switch want := e.IsTiming() && e.Relation == measure.Ratio && e.Sense != measure.NoBound; {
			case recorded != want:
				t.Errorf("%s has a record: %v, want %v", e.ID, recorded, want)
			case !recorded && e.Bound() != e.Goal:
				t.Errorf("%s: %s, want its %s", e.ID, e.BoundText(), e.GoalText())
			case recorded && (e.Sense == measure.AtMost) != (e.Bound() > r.worst):
				t.Errorf("%s: %s fails the recorded %v", e.ID, e.BoundText(), r.worst)
			}
		}
	}
	for id := range unused {
		t.Errorf("the record %s belongs to no expectation", id)
	}
}
