package config

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

func withAdapt(value, rest string) (*Config, error) {
	return Parse("f", []byte(oneNode+"budgets: [{name: api, limit: 50/s, adapt: "+value+"}]\n"+rest))
}

func TestAdaptIsASwitchOrItsFieldsAndPrintsAsItWasRead(t *testing.T) {
	for value, want := range map[string]epoch.Adapt{
		"true": {MinPPM: 50_000}, "On": {MinPPM: 50_000}, "{}": {MinPPM: 50_000}, "false": {}, "no": {},
		"{min: 20%, latency: 500ms}": {MinPPM: 200_000, Latency: 500 * time.Millisecond},
	} {
		c, err := withAdapt(value, "")
		if err != nil {
			t.Fatalf("%s: %v", value, err)
		}
		printed, _ := c.YAML()
		again, err := Parse("printed", printed)
		if err != nil || c.Document().Sizes["api"].Adapt != want || again.Document().Sizes["api"].Adapt != want {
			t.Errorf("%s: %+v, %v", value, c.Document().Sizes, err)
		}
	}
}

func TestMistakesInAdaptAreNamed(t *testing.T) {
	for value, want := range map[string]string{
		"5%": "neither true nor false", "{min: 0%}": "adapt.min", "{min: 100%}": "adapt.min", "{latency: 2h}": "adapt.latency",
		"{latency: 500}": "has no unit", "{minimum: 5%}": "unknown field", "[true]": "is a list",
	} {
		if _, err := withAdapt(value, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", value, err, want)
		}
	}
}

func TestAdaptWarnsIfNoFrontendSeesResponses(t *testing.T) {
	const frontend = "listeners: [{name: l, listen: '127.0.0.1:0', budget: api, "
	for rest, warns := range map[string]bool{
		frontend + "check: {enabled: true}}]": true, frontend + "backends: [{url: 'http://b'}]}]": false,
		"": false, // no frontends, as in an embedding Go program
	} {
		c, err := withAdapt("true", rest)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(strings.Join(c.Warnings(), "\n"), "sees the origin's responses"); got != warns {
			t.Errorf("%s: %q", rest, c.Warnings())
		}
	}
}
