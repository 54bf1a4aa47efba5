package keyfile_test

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestAnAliasReadsTheSameInAnyLayout(t *testing.T) {
	want := mustRead(t, perHost(), "a.example,5/s\nb.example,6/s\nc.example,same as a.example\n")
	for _, text := range []string{
		"c.example,same as A.example.\na.example,5/s\nb.example,6/s\nc.example,same as a.example\n",
		"Owner;Domain;Limit (req/s)\nAnn;c.example;Same as a.example\nAnn;a.example;5\nBob;b.example;6\n",
		"a.example,5/s,same as last year\nb.example,6/s\nc.example,same as a.example,a note\n",
	} {
		got := mustRead(t, perHost(), text)
		if got.Digest != want.Digest || got.Len() != 3 || got.Skipped != 0 || string(got.TargetOf([]byte("c.example"))) != "a.example" {
			t.Errorf("%q has %d keys, and differs: %q", text, got.Len(), got.Report())
		}
	}
	if other := mustRead(t, perHost(), "a.example,5/s\nb.example,6/s\nc.example,same as b.example\n"); other.Digest == want.Digest {
		t.Error("nodes would not notice that an alias has another target")
	}
}

func TestABadAliasIsSkippedAndExplained(t *testing.T) {
	const good = "a.example,5/s\nb.example,same as a.example\n"
	for line, want := range map[string]string{
		"c.example,same as d.example":          `no line gives "d.example" an amount`,
		"c.example,same as b.example":          `no line gives "b.example" an amount`,
		"c.example,same as c.example":          `no line gives "c.example" an amount`,
		"c.example,same as https://a.example/": "a host has no scheme",
		"c.example,same as a.example,7/s":      "an alias cannot have amounts",
		"a.example,same as b.example":          "line 1 gives the same key another amount",
		"b.example,7/s":                        "line 2 gives the same key another amount",
	} {
		list := mustRead(t, perHost(), good+line+"\n")
		if report := strings.Join(list.Report(), "\n"); !strings.Contains(report, "line 3: ") || !strings.Contains(report, want) {
			t.Errorf("%s: got %q, want %q", line, report, want)
		}
		if list.Len() != 2 || list.TargetOf([]byte("c.example")) != nil || list.Digest != mustRead(t, perHost(), good).Digest {
			t.Errorf("%s has changed the meaning of the file", line)
		}
	}
	if _, err := read(perHost(), good+"c.example,same as a.exa"); err == nil {
		t.Error("a file that ends in the middle of a target is accepted")
	}
	if list := mustRead(t, per(policy.Source{From: policy.Header, Name: "K"}), good); list.Skipped != 1 {
		t.Error("a key that is no host may be an alias")
	}
}
