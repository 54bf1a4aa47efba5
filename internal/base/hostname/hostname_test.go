package hostname

import (
	"regexp"
	"strings"
	"testing"
)

func TestAHostHasOneNormalFormOrNone(t *testing.T) {
	for raw, want := range map[string][2]string{
		"":                       {"", ""},
		"example.com":            {"example.com", "example.com"},
		"EXAMPLE.com.:80":        {"example.com:80", "example.com"},
		"example.com:":           {"example.com", "example.com"},
		"a_b.example:08080":      {"a_b.example:8080", "a_b.example"},
		"10.0.0.1:1":             {"10.0.0.1:1", "10.0.0.1"},
		"[::1]":                  {"[::1]", "[::1]"},
		"[2001:DB8::1]:443":      {"[2001:db8::1]:443", "[2001:db8::1]"},
		"[2001:db8:0:0::01]":     {"[2001:db8::1]", "[2001:db8::1]"},
		"[::FFFF:1.2.3.4]:":      {"[::ffff:102:304]", "[::ffff:102:304]"},
		"a..":                    {},
		"a..:80":                 {},
		"..":                     {},
		" a":                     {},
		"[::1].":                 {},
		"\u212a.example":         {},
		strings.Repeat("a", 254): {},
		"a:b":                    {},
		"a:80:80":                {},
		"a:+80":                  {},
		"a:99999":                {},
		"::1":                    {},
		"[::1":                   {},
		"[::1]x":                 {},
		"[::1%25eth0]":           {},
		"[1.2.3.4]":              {},
		"a..b":                   {},
		".a":                     {},
		".":                      {},
		":80":                    {},
		"user@a":                 {},
		"a/b":                    {},
		"a b":                    {},
		"%61":                    {},
		"caf\xc3\xa9":            {},
		"a,b":                    {},
		"example.com\x00.evil":   {},
	} {
		host, bare, ok := Parse(raw)
		if want == [2]string{} && raw != "" {
			if ok {
				t.Errorf("%q: %q, want none", raw, host)
			}
			continue
		}
		if !ok || host != want[0] || bare != want[1] {
			t.Errorf("%q: %q, %q, %v; want %q", raw, host, bare, ok, want)
		}
	}
}

func TestAnOrdinaryHostNeedsNoAllocation(t *testing.T) {
	for _, host := range []string{"shop.example", "shop.example:8443", "shop.example.", "192.0.2.1:80", "[2001:db8::1]:80"} {
		if allocs := testing.AllocsPerRun(10, func() { Parse(host) }); allocs > 0 {
			t.Errorf("%s: %v allocations", host, allocs)
		}
	}
}

func TestPatternsMatchTheNormalForm(t *testing.T) {
	for _, c := range []struct {
		pattern, want string
		canMatch      bool
	}{
		{"", "", true},
		{"*", "*", true},
		{"Shop.Example.", "shop.example", true},
		{"*.Bücher.example.", "*.xn--bcher-kva.example", true},
		{"[2001:DB8:0::1]", "[2001:db8::1]", true},
		{"[2001:DB8:*", "[2001:db8:*", true},
		// Converting these would make a rule match hosts that it does not name.
		{".", ".", false},
		{"*.", "*.", false},
		{"shop.example:8443", "shop.example:8443", false},
		{"shop.example..", "shop.example..", false},
		{"bü*.example", "bü*.example", false},
	} {
		if got, can := Pattern(c.pattern), CanMatch(c.pattern); got != c.want || can != c.canMatch {
			t.Errorf("%q: got %q and %t, want %q and %t", c.pattern, got, can, c.want, c.canMatch)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"A.b.:080", "a..", "[::ffff:1.2.3.4]:1", "a:65535", "a:65536", "*.bü.example", ""} {
		f.Add(seed)
	}
	valid := regexp.MustCompile(`^` + Regexp + `\z`)
	f.Fuzz(func(t *testing.T, text string) {
		CanMatch(text)
		if name, ok := Written(text); ok {
			if _, sent, _ := Parse(name); sent != name {
				t.Errorf("%q is written as %q, which a request has as %q", text, name, sent)
			}
		}
		host, name, ok := Parse(text)
		inexact := len(text) > nameBytesMax || strings.HasPrefix(text, "[") // see Regexp
		if matches := valid.MatchString(text); ok && !matches || !ok && matches && !inexact {
			t.Errorf("%q: Parse gives %t, and Regexp %t", text, ok, matches)
		}
		if !ok {
			return
		}
		if again, sameName, _ := Parse(host); again != host || sameName != name || Pattern(name) != name {
			t.Errorf("%q gives %q and %q, and then %q and %q", text, host, name, again, sameName)
		}
		if written, _ := Written(text); written != name {
			t.Errorf("%q is %q in a request, and %q in a file", text, name, written)
		}
	})
}
