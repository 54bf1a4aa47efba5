package match

import (
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestAPathHasOneUsualReadingOrIsRefused(t *testing.T) {
	for raw, want := range map[string]string{
		"/":                    "/",
		"/a/b":                 "/a/b",
		"/a/b/":                "/a/b/",
		"//a///b//":            "/a/b/",
		"/a/./b/../c":          "/a/c",
		"/a/..":                "/",
		"/a/.":                 "/a/",
		"/.well-known/x":       "/.well-known/x",
		"/...":                 "/...",
		"/%61dmin":             "/admin",
		"/a/%2e%2E/b":          "/b",
		"/a/%2e/b":             "/a/b",
		"/%7euser":             "/~user",
		"/caf%c3%a9":           "/café",
		"/caf\xc3\xa9":         "/café",
		"/a|b\"<>":             "/a|b\"<>",
		"/100%25":              "/100%",
		"/%252e%252e/x":        "/%2e%2e/x", // decoded once, as everywhere
		"/a%2fb":               "/a%2Fb",
		"/a;v=1/b":             "/a;v=1/b",
		"/a:b@c!$&'()*+,=":     "/a:b@c!$&'()*+,=",
		"/..":                  "",
		"/a/../../b":           "",
		"/%2e%2e/etc":          "",
		"/a/..%2fb":            "",
		"/a/%2e%2e%5cb":        "",
		"/a/..;/b":             "",
		"/a/.;x=1/b":           "",
		"/a\\b":                "",
		"/a%00":                "",
		"/a%0d%0aSet-Cookie:x": "",
		"/a\x01":               "",
		"/a%7f":                "",
		"/a#b":                 "",
		"/a%":                  "",
		"/a%4":                 "",
		"/a%4g":                "",
		"/a%4!":                "",
		"/a%zz":                "",
		"a":                    "",
		"*":                    "",
		"":                     "",
	} {
		var a Address
		problem := a.setPath(raw)
		if want == "" && problem == "" {
			t.Errorf("%q: %q, want an error", raw, a.Path)
		}
		if want != "" && (problem != "" || a.text != want || a.Path != raw) {
			t.Errorf("%q: %q (%s), want %q", raw, a.text, problem, want)
		}
	}
}

func TestWhatServersDifferInIsReadInEveryWay(t *testing.T) {
	for raw, want := range map[string][]string{
		"/a/b":          {"/a/b"},
		"/a%2Fb":        {"/a%2Fb", "/a/b"},
		"/a%5cb":        {"/a%5Cb", "/a/b"},
		"/a;x/b;y":      {"/a;x/b;y", "/a/b"},
		"/a;x%2fb/c":    {"/a;x%2Fb/c", "/a/c", "/a;x/b/c"},
		"/a//../b":      {"/b", "/a/../b", "/a/b"},
		"/%61%7e":       {"/a~", "/%61~"},
		"/%2F%2Fa":      {"/%2F%2Fa", "/a"},
		"/;/a":          {"/;/a", "/a"},
		"/caf%C3%A9%20": {"/café "},
	} {
		var a Address
		if problem := a.setPath(raw); problem != "" {
			t.Errorf("%q: %s", raw, problem)
		}
		if got := append([]string{a.text}, a.otherReadings...); strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("%q: %q, want %q", raw, got, want)
		}
	}
}

func TestATargetIsReadFromEveryForm(t *testing.T) {
	for _, tc := range []struct{ target, path, host string }{
		{"/x?y=//..", "/x", "example.com"},
		{"http://Other.example:80/x//y?z", "/x//y", "other.example:80"},
		{"http://other.example", "/", "other.example"},
	} {
		r := httptest.NewRequest("GET", tc.target, nil)
		a, problem := addressOf(r, r.Host)
		if problem != "" || a.Path != tc.path || a.Host != tc.host {
			t.Errorf("%q: %+v (%s)", tc.target, a, problem)
		}
	}
	for _, target := range []string{"ftp://a/b", "http://user@a/b", "/a?b#c", "mailto:x"} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RequestURI = target
		r.URL, _ = url.ParseRequestURI(target)
		if a, problem := addressOf(r, r.Host); problem == "" {
			t.Errorf("%q: %+v, want an error", target, a)
		}
	}
}
