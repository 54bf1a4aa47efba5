package policy

import "testing"

func TestTheTermsOfALimitOmitNoKindOfAmount(t *testing.T) {
	free := Allowed{}
	for want, c := range map[string]struct {
		limit  Limit
		inFile int
	}{
		"4 concurrent per caller's key":                             {Limit{Concurrent: 4}, 0},
		"blocked per caller's key; keys with their own limits: 1":   {Limit{Default: Allowed{Blocked: true}}, 1},
		"unlimited per caller's key; keys with their own limits: 3": {Limit{Keys: map[string]Allowed{"secret": free}}, 2},
		"unlimited per caller's key; plan a unlimited; plan b unlimited; plan c unlimited; plan d unlimited; 5 plans in all": {
			Limit{Plans: map[string]Allowed{"a": free, "b": free, "c": free, "d": free, "e": free}}, 0,
		},
	} {
		if got := c.limit.DescribeTerms(c.limit.DescribeDefault(), c.inFile); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
