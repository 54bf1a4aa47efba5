package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/epoch"
)

const fileWithLimits = `
cluster: {name: shop}
gossip: {seeds: ["a.example:7946"]}
nodes: [{name: a}, {name: b, weight: 3}]
budgets:
  - name: api
    limit: %s
    takeover: 0%%
    adapt: true
    classes: [{name: paid, reserve: 33.3%%}, {name: free, reserve: 66.7%%}, {name: bots, reserve: 0%%}]
    cells: [{node: a, class: paid, floor: 0.01/s}]
    tenants:
      named:
        - {name: follows, allowances: [1000/day]}
        - {name: own, limit: 60/s, allowances: [1000/day]}
  - {name: tokens, limit: 1000 tokens/min}
key_limits:
  - {name: per-key, per: {header: X-Api-Key}, limit: [10/s, %s], keys: {alice: [20/s, 5M/month]}}
`

func documentWith(t *testing.T, limit, quota string) *epoch.Document {
	t.Helper()
	c, err := Parse("f.yaml", fmt.Appendf(nil, fileWithLimits, limit, quota))
	if err != nil {
		t.Fatal(err)
	}
	d := c.Document()
	d.Canonical()
	return d
}

func TestANewLimitGivesTheDocumentOfTheEditedFile(t *testing.T) {
	limit, quota := "50/s", "100k/month"
	present := documentWith(t, limit, quota)
	for _, step := range [][2]string{
		{"api", "10/s"}, {"api", "100/min"}, {"api", "7/min"}, {"api", "60/s"}, {"per-key", "200k/month"}, {"api", "1M/s"}, {"api", "50/s"},
	} {
		next, _, err := WithLimit(present, step[0], step[1:])
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(present, documentWith(t, limit, quota)) {
			t.Fatalf("%v modified the present document", step)
		}
		if step[0] == "api" {
			limit = step[1]
		} else {
			quota = step[1]
		}
		if want := documentWith(t, limit, quota); !reflect.DeepEqual(next, want) {
			t.Fatalf("%v: differs from the file in %v", step, epoch.Diff(want, next))
		}
		present = next
	}
}

func TestALimitThatCannotBeSetIsRefusedWithItsFix(t *testing.T) {
	present := documentWith(t, "50/s", "100k/month")
	for command, want := range map[string]string{
		"apo 60/s":          "did you mean api?",
		"api 60":            "api: ",
		"api 0/s":           "never admit",
		"api blocked":       "never admit",
		"api 5MB/s":         "is not in requests",
		"api 1/s 2/s":       "one limit",
		"api 1/min":         "the floors of class paid",
		"tokens 2000/min":   "is not in tokens",
		"per-key 100/min":   "one of its periods",
		"per-key unlimited": "one of its periods",
		"per-key 0/s":       "one of its periods",
	} {
		words := strings.Fields(command)
		_, _, err := WithLimit(present, words[0], words[1:])
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "; fix: ") {
			t.Errorf("%s: got %v, want %q and a fix", command, err, want)
		}
	}
}
