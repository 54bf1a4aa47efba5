package yamlfile

import (
	"net/netip"
	"strings"
	"testing"
)

// settings has a field of each kind that the tests of hints need.
type settings struct {
	Text    string            `yaml:"text"`
	Count   int               `yaml:"count"`
	On      bool              `yaml:"on"`
	Network netip.Prefix      `yaml:"network"`
	Headers map[string]string `yaml:"headers"`
	Weights map[string]int    `yaml:"weights"`
}

func decodeSettings(text string) *Report {
	r := New("x.yaml", "write it")
	r.Decode("x.yaml", []byte(text), new(settings))
	return r
}

func TestOnlyATextThatHelmMayHaveRewrittenIsRetyped(t *testing.T) {
	for text, want := range map[string]bool{
		"text: true": true, "text: false": true, "text: 83": true, "text: -1.5": true, "text: 1.2e+23": true,
		"headers: {a: 1}": true, `headers: {"true": a}`: true, `headers: {"false": a}`: true,

		`text: "true"`: false, `text: "83"`: false, "text: word": false, "text: 12e3": false, "text: 1e-mail": false,
		"count: 83": false, "on: true": false, "headers: {a: b}": false, `weights: {"true": 1}`: false,
	} {
		if r := decodeSettings(text); !r.OK() || (len(r.Retyped()) > 0) != want {
			t.Errorf("%s: got %v, and the errors %v", text, r.Retyped(), r.Faults())
		}
	}
}

func TestAnErrorSuggestsWhatWasProbablyMeant(t *testing.T) {
	for text, want := range map[string]string{
		"headers: {a: /users/{id}}": "put a pattern with {, [, ! or a leading * in quotes",
		"text: *.php":               `write "*.php" with the quotes`,
		"network: 192.0.2.1":        "write 192.0.2.1/32 for this address alone",
		"network: 2001:db8::1":      "write 2001:db8::1/128 for this address alone",
		"network: fe80::1%eth0":     "write an address and a length",
		"network: office":           "write an address and a length",
	} {
		if got := decodeSettings(text).Faults(); len(got) != 1 || !strings.Contains(got[0].Fix, want) {
			t.Errorf("%s: got %v, want %q", text, got, want)
		}
	}
}
