package api

import "testing"

func TestARateIsShownInThePeriodOfItsLimit(t *testing.T) {
	for _, c := range []struct {
		unit    string
		seconds int64
		want    string
	}{
		{"/s", 0, "0.5/s"},
		{"/s", 10, "0.5/s"},
		{"/s", 60, "30/min"},
		{" tokens/s", 3600, "1,800 tokens/h"},
		{"B/s", 0, "0.5 B/s"},
		{"B/s", 86400, "43.2 kB/day"},
	} {
		if got := RateWords(0.5, InPeriod(c.unit, c.seconds)); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
