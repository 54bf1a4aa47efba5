package matchspec

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"testing"

	"github.com/subak-io/subak/internal/base/fieldtest"
)

func networks(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

func TestEveryFieldOfAMatchIsStoredDescribedAndCompared(t *testing.T) {
	stored := func(m Match) []byte {
		text, _ := json.Marshal(m.Normalized())
		return text
	}
	fieldtest.ExpectUsed(t, "the stored form", stored, "Model")
	fieldtest.ExpectUsed(t, "IsEmpty", Match.IsEmpty)
	fieldtest.ExpectUsed(t, "String", Match.String)
	fieldtest.ExpectUsed(t, "Covers", func(m Match) bool { return m.Covers(&Match{}) }, "Except")
	fieldtest.ExpectUsed(t, "Intersect", func(m Match) Match {
		both, _ := m.Intersect(&Match{})
		return both
	}, "Descriptor", "Except")
	fieldtest.ExpectUsed(t, "ReadsRequestLine", Match.ReadsRequestLine,
		"Headers", "WithoutHeaders", "Cookies", "Cleared", "Model", "Descriptor", "Except")
}

// An epoch's ID is the hash of its bytes, so every release must write the same ones.
func TestTheStoredFormIsFixed(t *testing.T) {
	const stored = `{"methods":["GET","POST"],"host":"h","path":"/p","headers":{"X-A":"1"},"networks":["10.0.0.0/8","2001:db8::/32"],` +
		`"without_headers":["X-B","X-C"],"descriptor":{"d":"2"},"cleared":false,"cookies":{"c":"3"},"query":{"q":"4"},` +
		`"except_networks":["10.1.0.0/16"],"except":[{"methods":["PUT"],"headers":{"X-D":"5"}}]}`
	m := Match{
		Methods: []string{"POST", "GET", "POST"}, Host: "h", Path: "/p", Headers: map[string]string{"x-a": "1"},
		Networks: networks("10.0.0.0/8", "2001:DB8::/32"), WithoutHeaders: []string{"x-c", "X-b"}, Descriptor: map[string]string{"d": "2"},
		Cleared: new(false), Cookies: map[string]string{"c": "3"}, Query: map[string]string{"q": "4"}, ExceptNetworks: networks("10.1.0.0/16"),
		Except: []Match{{Methods: []string{"PUT", "PUT"}, Headers: map[string]string{"x-d": "5"}, Query: map[string]string{}, Networks: []netip.Prefix{}}},
	}.Normalized()
	if got, err := json.Marshal(m); err != nil || string(got) != stored {
		t.Errorf("got %s, %v\nwant %s", got, err, stored)
	}
	var decoded Match
	if err := json.Unmarshal([]byte(stored), &decoded); err != nil || !reflect.DeepEqual(decoded, m) {
		t.Errorf("decoded %+v, %v\nwant %+v", decoded, err, m)
	}
}

func TestAWiderMatchCoversANarrowerOneAndNotTheReverse(t *testing.T) {
	for name, c := range map[string]struct{ wide, narrow Match }{
		"more methods":               {Match{Methods: []string{"GET", "PUT"}}, Match{Methods: []string{"PUT"}}},
		"a larger network":           {Match{Networks: networks("10.0.0.0/8")}, Match{Networks: networks("10.1.0.0/16")}},
		"a smaller excepted network": {Match{ExceptNetworks: networks("10.1.0.0/16")}, Match{ExceptNetworks: networks("10.0.0.0/8")}},
		"a host in another case":     {Match{Host: "*.Example"}, Match{Host: "a.example"}},
		"a model in another case":    {Match{Model: "GPT-*"}, Match{Model: "gpt-4o"}},
		"requests without a model":   {Match{}, Match{Model: "*"}},
		"fewer missing headers":      {Match{WithoutHeaders: []string{"A"}}, Match{WithoutHeaders: []string{"A", "B"}}},
		"any clearance":              {Match{}, Match{Cleared: new(false)}},
	} {
		if !c.wide.Covers(&c.narrow) || c.narrow.Covers(&c.wide) || !c.narrow.Covers(&c.narrow) || !c.narrow.Overlaps(&c.wide) {
			t.Errorf("%s: %v should cover and overlap %v, and not the reverse", name, c.wide, c.narrow)
		}
	}
}

func TestMatchesWithOppositeConditionsNeitherCoverNorOverlap(t *testing.T) {
	for name, c := range map[string][2]Match{
		"clearance":      {{Cleared: new(true)}, {Cleared: new(false)}},
		"methods":        {{Methods: []string{"GET"}}, {Methods: []string{"PUT"}}},
		"networks":       {{Networks: networks("10.1.0.0/16")}, {ExceptNetworks: networks("10.0.0.0/8")}},
		"a header":       {{Headers: map[string]string{"A": "*"}}, {WithoutHeaders: []string{"A"}}},
		"a path's start": {{Path: "/a/*"}, {Path: "/b/*"}},
		"a path's end":   {{Path: "*.css"}, {Path: "/a/*.js"}},
	} {
		if a, b := &c[0], &c[1]; a.Covers(b) || b.Covers(a) || a.Overlaps(b) || b.Overlaps(a) {
			t.Errorf("%s: %v and %v have a request in common", name, a, b)
		}
	}
}
