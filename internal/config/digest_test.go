package config

import (
	"strings"
	"testing"
)

const digested = `cluster: {name: edge}
node: {name: ams}
gossip: {seeds: ["a:1"]}
nodes: [{name: ams}, {name: fra}]
budgets: [{name: origin, limit: 10/s}]
key_limits: [{name: user, limit: 5/min}]
`

func TestTheDigestCoversOnlyWhatIsWrittenInTheClusterWideSections(t *testing.T) {
	const stored = 2190808236 // clusters have this, so an upgrade must not change it
	for edit, same := range map[[2]string]bool{
		{}:                                true,
		{"name: ams}\n", "name: fra}\n"}:  true,
		{`"a:1"`, `"b:1"`}:                true,
		{"budgets:", "# note\nbudgets:"}:  true,
		{"10/s", `"${env:LIMIT}"`}:        true,
		{"10/s", "11/s"}:                  false,
		{"5/min", "6/min"}:                false,
		{"fra}]", "fra, weight: 2}]"}:     false,
		{"edge}", "edge, first_day: 15}"}: false,
	} {
		c, err := Load([]string{write(t, strings.Replace(digested, edit[0], edit[1], 1))}, []string{"LIMIT=10/s"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if (c.Digest() == stored) != same {
			t.Errorf("%q: the digest is %d", edit, c.Digest())
		}
	}
}

func TestTheStoredDocumentHasOnlyTheTakeoverThatIsWritten(t *testing.T) {
	c, err := Parse("x", []byte(strings.Replace(digested, "10/s}", "10/s}, {name: other, limit: 5/s, takeover: 0%}", 1)))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range c.StoredDocument().Budgets {
		if (b.TakeoverPPM != nil) != (b.Name == "other") {
			t.Errorf("%s has a takeover: %v", b.Name, b.TakeoverPPM != nil)
		}
	}
}
