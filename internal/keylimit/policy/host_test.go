package policy

import (
	"strings"
	"testing"
)

func TestHostsAreSpelledAsBrowsersSendThem(t *testing.T) {
	l := Limit{Per: []Source{{From: Host}}}
	for written, want := range map[string]string{
		" Example.COM.:8443 ": "example.com",
		"BÜCHER.example":      "xn--bcher-kva.example",
		"faß.de":              "xn--fa-hia.de",
		"*.例え。テスト":            "*.xn--r8jz45g.xn--zckzah",
		"_a.r3---sn.example":  "_a.r3---sn.example",
		"[2001:DB8::1]:443":   "[2001:db8::1]",
		Unlisted:              Unlisted,

		"": "", "*": "", "*.": "", ".example.com": "", "a b.example": "", "me@example.com": "", "http://example.com": "", "a.*.example": "",
		"*" + strings.Repeat(".a", MaxWildcardLabels+1): "",
	} {
		if got, err := l.Canonical(written); got != want || (err != nil) != (want == "") {
			t.Errorf("%q gives %q and %v, want %q", written, got, err, want)
		}
	}
	if l.KeyIsSecret() || l.LikelyMistake("*.example.com") != "" {
		t.Error("a host is taken for a secret, or a wildcard for a mistake")
	}
	l.Per = append(l.Per, Source{From: Path})
	if _, err := l.Canonical("*.example.com,/"); err == nil {
		t.Error("a key of several parts may have a wildcard")
	}
}
