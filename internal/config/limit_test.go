package config

import (
	"testing"
	"time"
)

func TestTheDefaultBurstSuitsThePeriodAndLeavesTheEpochAlone(t *testing.T) {
	const s = time.Second
	for fields, want := range map[string][3]time.Duration{ // effective burst, burst in the epoch, period
		"limit: 10/s":                {s, s, 0},
		"limit: 100/10s":             {s, s, 10 * s},
		"limit: 600/min":             {3 * s, s, time.Minute},
		"limit: 1000 per hour":       {3 * time.Minute, s, time.Hour},
		"limit: 5GB/d":               {time.Hour, s, 24 * time.Hour},
		"limit: 600/min, burst: 1s":  {s, s, 0},
		"limit: 600/min, burst: 20s": {20 * s, 20 * s, time.Minute},
	} {
		text := []byte("cluster: {name: c}\ngossip: {listen: '127.0.0.1:1', seeds: ['127.0.0.1:1']}\nnodes: [{name: a, weight: 1}, {name: b, weight: 1}]\nbudgets: [{name: api, " + fields + "}]")
		for _, form := range []string{"as written", "as printed"} {
			c, err := Parse("f.yaml", text)
			if err != nil {
				t.Fatal(err)
			}
			b := &c.Budgets[0]
			if got := [3]time.Duration{b.BurstInForce(), b.BurstInEpoch(), c.Sizes()["api"].Period}; got != want {
				t.Errorf("%s, %s: got %v, want %v", fields, form, got, want)
			}
			if text, err = c.YAML(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
