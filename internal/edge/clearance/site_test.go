package clearance

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestASitesDomainIsTheNarrowestThatReachesItsHosts(t *testing.T) {
	for _, c := range []struct{ host, line, want string }{
		{"www.shop.example", "*.shop.example", "shop.example"},
		{"a.b.shop.example", "*.shop.example", "shop.example"},
		{"www.shop.example", "shop.example", "shop.example"},
		{"shop.example", "shop.example", "shop.example"},
		{"static.shop.example", "www.shop.example", "shop.example"},
		{"a.customers.example", "a.customers.example", "a.customers.example"},
		{"www.myshop.example", "shop.example", "myshop.example"},
		{"shop.example", "*.example", ""},
		{"localhost", "localhost", ""},
		{"192.0.2.1", "192.0.2.1", ""},
		{"shop.example", "", ""},
	} {
		if got := SiteOf(c.host, c.line); got.Domain != c.want || (got.Line == "") != (c.want == "") {
			t.Errorf("%s under %s: got %+v, want the domain %q", c.host, c.line, got, c.want)
		}
	}
}

func TestASitesCookieIsBoundToItsLineNetworkTimeAndCluster(t *testing.T) {
	www, static := at("www.shop.example", "192.0.2.7"), at("static.shop.example", "192.0.2.8")
	site, other := SiteOf(www.Host, "*.shop.example"), SiteOf(static.Host, static.Host)
	grant := keys.GrantSite(www, site, golden, time.Hour, true)
	cookie := grant.Name + "=" + grant.Value
	valid := func(ks Keys, cookie string, v Visitor, site Site, age time.Duration) bool {
		got, _ := ks.CheckSite([]string{cookie}, v, site, issued.Add(age), time.Hour)
		return got.ID != 0
	}
	if !valid(keys, cookie, static, site, time.Hour) {
		t.Fatalf("%s is not valid at another host of the site", cookie)
	}
	otherTag := keys.GrantSite(static, other, golden, time.Hour, true).Value[:2*tagBytes]
	_, token, _ := strings.Cut(grant.Value, ".")
	for name, accepted := range map[string]bool{
		"another line":               valid(keys, cookie, static, other, 0),
		"with the other line's tag":  valid(keys, strings.ReplaceAll(cookie, grant.Value[:2*tagBytes], otherTag), static, other, 0),
		"as the other host's cookie": valid(keys, GrantCookie+"="+token, static, Site{}, 0),
		"without its seal":           valid(keys, grant.Name+"="+token, www, site, 0),
		"another network":            valid(keys, cookie, at(static.Host, "192.0.3.7"), site, 0),
		"expired":                    valid(keys, cookie, static, site, time.Hour+time.Second),
		"another cluster":            valid(Keys{NewKey([]byte("another cluster's"))}, cookie, static, site, 0),
	} {
		if accepted {
			t.Errorf("%s: the cookie is valid", name)
		}
	}
	for i := range grant.Value {
		for _, c := range "0123456789abcdefA." {
			if edited := grant.Value[:i] + string(c) + grant.Value[i+1:]; edited != grant.Value && valid(keys, grant.Name+"="+edited, static, site, 0) {
				t.Errorf("%s is valid", edited)
			}
		}
	}
	lines := []string{strings.Repeat("subak_proof_00000000=x; ", 2*cookiesMax) + cookie}
	if !valid(keys, lines[0], static, site, 0) {
		t.Error("the cookies of other sites hide the valid one")
	}
	if n := testing.AllocsPerRun(100, func() { keys.CheckSite(lines, static, site, issued, time.Hour) }); n != 0 {
		t.Errorf("a check makes %v allocations", n)
	}
}

func TestRemovingClearancesKeepsAllOtherCookies(t *testing.T) {
	for _, c := range []struct{ lines, want []string }{
		{[]string{"subak_proof=x"}, nil},
		{[]string{"__Host-subak_clearance=x; __Secure-subak_proof_0123abcd=y;"}, nil},
		{[]string{`subak_proof=x; a="1 2";b; subak_clearance=y; c=subak_proof=z`}, []string{`a="1 2";b; c=subak_proof=z`}},
		{[]string{"a=1", "subak_proof=x", "subak_proof_mine=2; subak_theme=3"}, []string{"a=1", "subak_proof_mine=2; subak_theme=3"}},
	} {
		h := http.Header{"Cookie": c.lines}
		RemoveCookies(h)
		if got, present := h["Cookie"]; !slices.Equal(got, c.want) || present != (c.want != nil) {
			t.Errorf("%q: got %q, want %q", c.lines, got, c.want)
		}
	}
}
