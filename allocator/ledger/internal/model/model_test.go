package model

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
)

func TestEpochsAreOrderedByVersionAndThenByHash(t *testing.T) {
	ascending := []EpochID{{1, 5}, {1, 9}, {2, 0}, {2, 7}}
	for i, a := range ascending {
		for j, b := range ascending {
			if a.Less(b) != (i < j) {
				t.Errorf("%v is less than %v: %v", a, b, a.Less(b))
			}
		}
	}
}

func TestAnEpochKnowsWhomItAddsAndRemoves(t *testing.T) {
	for name, c := range map[string]struct {
		epoch          Epoch
		added, removed []int
	}{
		"the first epoch": {Epoch{Roster: []int{1, 3}}, nil, nil},
		"a change":        {Epoch{Parent: EpochID{1, 1}, Roster: []int{1, 3}, ParentRoster: []int{3, 4}}, []int{1}, []int{4}},
	} {
		e := c.epoch
		e.Index()
		added := slices.DeleteFunc([]int{0, 1, 2, 3, 4}, func(k int) bool { return !e.Joins(k) })
		if !slices.Equal(added, c.added) || !slices.Equal(e.Removed, c.removed) {
			t.Errorf("%s adds %v and removes %v", name, added, e.Removed)
		}
	}
}

// Quorums of such epochs need not share a node.
func TestEpochsWithOtherMembersWeightsOrMembershipDiffer(t *testing.T) {
	epochs := []*Epoch{
		{Roster: []int{0, 1}, Weights: []int64{1, 1}},
		{Roster: []int{0, 2}, Weights: []int64{1, 1}},
		{Roster: []int{0, 1}, Weights: []int64{1, 2}},
		{Roster: []int{0, 1}, Weights: []int64{1, 1}, Auto: true},
	}
	for i, a := range epochs {
		for j, b := range epochs {
			if a.SameMembers(b) != (i == j) {
				t.Errorf("%+v has the members of %+v: %v", a, b, a.SameMembers(b))
			}
		}
	}
}

// The bound comes from disk. Portions that are computed from it must not exceed the limit.
func TestABoundIsValidOnlyIfItsPartsFitItsLimit(t *testing.T) {
	type rates = []allocator.Rate
	for name, c := range map[string]struct {
		least Least
		want  bool
	}{
		"the largest":              {Least{Limit: MaxRate, Base: rates{1, MaxRate - 1}, Soft: rates{1, 0}}, true},
		"too large a limit":        {Least{Limit: MaxRate + 1, Base: rates{1, 1}, Soft: rates{1, 0}}, false},
		"bases above the limit":    {Least{Limit: 9, Base: rates{5, 5}, Soft: rates{0, 0}}, false},
		"a soft part above a base": {Least{Limit: 10, Base: rates{5, 5}, Soft: rates{0, 6}}, false},
		"a negative soft part":     {Least{Limit: 10, Base: rates{5, 5}, Soft: rates{0, -1}}, false},
		"too few bases":            {Least{Limit: 10, Base: rates{5}, Soft: rates{0, 0}}, false},
		"too few soft parts":       {Least{Limit: 10, Base: rates{5, 5}, Soft: rates{0}}, false},
	} {
		if got := c.least.Valid(2); got != c.want {
			t.Errorf("%s: valid: %v", name, got)
		}
	}
}
