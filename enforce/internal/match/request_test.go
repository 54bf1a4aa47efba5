package match

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
)

// sent returns the request that a server would parse from a request line and header lines, which are
// separated by "|". The pseudo-headers :authority and :peer replace the host and the peer's address.
func sent(text string) *http.Request {
	lines := strings.Split(text, "|")
	r := &http.Request{Host: "shop.example", RemoteAddr: "10.0.0.1:4000", Header: http.Header{}}
	r.Method, r.RequestURI, _ = strings.Cut(lines[0], " ")
	for _, line := range lines[1:] {
		switch name, value, _ := strings.Cut(line, ": "); name {
		case ":authority":
			r.Host = value
		case ":peer":
			r.RemoteAddr = value + ":4000"
		default:
			r.Header.Add(name, value)
		}
	}
	return r
}

func networks(texts ...string) (all []netip.Prefix) {
	for _, text := range texts {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

// read parses a request at a listener that trusts the peers in 10.0.0.0/8.
func read(text string) *Request {
	var f Request
	f.Read(sent(text), &Trust{Peers: networks("10.0.0.0/8")})
	return &f
}

func TestTheClientIsTheLastAddressThatATrustedPeerStates(t *testing.T) {
	const chain = "|X-Forwarded-For: 192.0.2.3, 192.0.2.2|X-Forwarded-For: 10.0.0.3,10.0.0.2"
	peers := networks("10.0.0.0/8")
	stating := Trust{Peers: peers, ClientHeader: "X-Client"}
	for _, c := range []struct {
		name            string
		trust           Trust
		headers, client string
		trusted, stated bool
	}{
		{"no hop", Trust{}, chain, "10.0.0.1", false, false},
		{"peers without a hop", Trust{Peers: peers}, chain, "10.0.0.1", false, false},
		{"one hop", Trust{Hops: 1}, chain, "10.0.0.2", true, false},
		{"three hops over two lines", Trust{Hops: 3, Peers: peers}, chain, "192.0.2.2", true, false},
		{"more hops than entries", Trust{Hops: 9}, chain, "192.0.2.3", true, false},
		{"an invalid entry", Trust{Hops: 3}, "|X-Forwarded-For: 192.0.2.3, unknown, 10.0.0.2", "10.0.0.2", true, false},
		{"an untrusted peer", Trust{Hops: 1, Peers: peers}, chain + "|:peer: 192.0.2.9", "192.0.2.9", false, false},
		{"all trusted hops", Trust{Auto: true, Peers: peers}, chain, "192.0.2.2", true, false},
		{"a mapped peer", Trust{Auto: true, Peers: peers}, chain + "|:peer: [::ffff:10.0.0.1]", "192.0.2.2", true, false},
		{"a stated client", stating, "|X-Client: 192.0.2.7", "192.0.2.7", false, true},
		{"stated twice", stating, "|X-Client: 192.0.2.7|X-Client: 192.0.2.8", "10.0.0.1", false, false},
		{"stated badly", stating, "|X-Client: someone", "10.0.0.1", false, false},
		{"stated by an untrusted peer", stating, "|X-Client: 192.0.2.7|:peer: 192.0.2.9", "192.0.2.9", false, false},
	} {
		var f Request
		f.Read(sent("GET /"+c.headers), &c.trust)
		if f.Client.String() != c.client || f.Trusted != c.trusted || f.ClientStated != c.stated {
			t.Errorf("%s: got client %v, trusted %t, stated %t", c.name, f.Client, f.Trusted, f.ClientStated)
		}
	}
}

func TestACheckDescribesOneRequestOrIsForged(t *testing.T) {
	const nginx, traefik = "|X-Original-Uri: /a", "|X-Forwarded-Uri: /a"
	for headers, want := range map[string]string{
		"":                                     "GET shop.example/check",
		nginx:                                  "GET shop.example/a",
		nginx + "|:peer: 192.0.2.9":            "GET shop.example/check",
		nginx + "|X-Original-Method: PUT":      "PUT shop.example/a",
		nginx + "|X-Forwarded-Method: PUT":     "GET shop.example/a",
		nginx + "|X-Forwarded-Host: b.example": "GET shop.example/a",
		nginx + "|X-Subak-Host: Shop.Example":  "GET shop.example/a",
		nginx + "|X-Subak-Host: b.example":     twoHosts,
		nginx + "|X-Subak-Host: b example":     malformedHost,
		nginx + "|X-Subak-Host: b.example|X-Subak-Host: shop.example": twoHosts,
		nginx + "|X-Original-Method: PUT|X-Original-Method: GET":      "forged",
		"|X-Original-Uri: http://b.example/a?c":                       "GET b.example/a",
		"|X-Original-Uri: //b.example/a":                              "GET shop.example//b.example/a",

		traefik:                              "GET shop.example/a",
		traefik + "|X-Forwarded-Method: PUT": "PUT shop.example/a",
		traefik + "|X-Subak-Host: b.example": "GET shop.example/a",
		traefik + "|X-Original-Method: PUT":  "forged",
		traefik + "|X-Forwarded-Host: a.example|X-Forwarded-Host: b.example": "GET b.example/a",

		nginx + traefik:   "forged",
		nginx + nginx:     "forged",
		traefik + traefik: "forged",
	} {
		var f Request
		ok := f.ReadCheck(sent("GET /check"+headers), &Trust{Hops: 1, Peers: networks("10.0.0.0/8")})
		got := f.Method + " " + f.Host + f.Path
		if !ok {
			got = "forged"
		} else if f.Problem != "" {
			got = f.Problem
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", headers, got, want)
		}
	}
}

// A proxy copies the client's headers into its check, so its own address vouches for none of them.
func TestACheckStatesItsClientOnlyIfTheProxysPeerIsTrusted(t *testing.T) {
	for forwarded, want := range map[string]string{
		"":                            "10.0.0.1",
		"|X-Forwarded-For: 192.0.2.2": "192.0.2.2",
		"|X-Forwarded-For: 10.0.0.2":  "192.0.2.7",
	} {
		var f Request
		f.ReadCheck(sent("GET /|X-Client: 192.0.2.7"+forwarded), &Trust{Hops: 1, Peers: networks("10.0.0.0/8"), ClientHeader: "X-Client"})
		if f.Client.String() != want {
			t.Errorf("%q: got %v, want %s", forwarded, f.Client, want)
		}
	}
}

func TestARequestHasOneWellFormedHostAndTarget(t *testing.T) {
	for text, valid := range map[string]bool{
		"GET /|Host: SHOP.example":                    true,
		"GET /|Host: b.example":                       false,
		"GET /|Host: shop.example|Host: shop.example": false,
		"GET /|:authority: shop example":              false,
		"GET http://shop.example/a":                   true,
		"GET https://shop.example/a":                  true,
		"GET ftp://shop.example/a":                    false,
		"GET http://b.example/a":                      false,
		"GET http://user@shop.example/a":              false,
		"GET http://b.example/a|:authority: ":         true,
		"GET http:///a|:authority: ":                  false,
		"GET ?a":                                      false,
	} {
		if problem := read(text).Problem; (problem == "") != valid {
			t.Errorf("%s: got the problem %q", text, problem)
		}
	}
}

func TestARequestThatAProgramConstructedIsReadFromItsURL(t *testing.T) {
	var f Request
	f.Read(&http.Request{Host: "shop.example", URL: &url.URL{Path: "/a b"}}, &Trust{})
	if f.Problem != "" || f.Path != "/a%20b" {
		t.Errorf("got the path %q and the problem %q", f.Path, f.Problem)
	}
}

func TestADescriptorMayLackItsPathButHasNoMalformedPart(t *testing.T) {
	for _, c := range []struct {
		target, host string
		valid        bool
	}{
		{"/a", "Shop.Example:80", true},
		{"", "Shop.Example:80", true},
		{"", "shop example", false},
		{"/..", "shop.example", false},
	} {
		var f Request
		f.Describe("GET", c.target, c.host, "")
		if (f.Problem == "") != c.valid || c.valid && (f.Hostname != "shop.example" || f.Path != c.target) {
			t.Errorf("%+v: got %+v", c, f)
		}
	}
}

func TestHeadersThatConnectionNamesAreHiddenFromRulesAndStayInTheRequest(t *testing.T) {
	for connection, hidden := range map[string][]string{
		"keep-alive":       nil,
		"upgrade, x-other": nil,
		"close":            {"Close"},
		"x-plan":           {"X-Plan"},
		"X-PLAN , close":   {"X-Plan", "Close"},
	} {
		h := sent("GET /|X-Plan: pro|Close: 1|Upgrade: websocket|Connection: " + connection).Header
		visible := EndToEnd(h, false)
		for _, name := range []string{"X-Plan", "Close", "Upgrade"} {
			if h[name] == nil || (visible[name] == nil) != slices.Contains(hidden, name) {
				t.Errorf("%s: %s is %q in the request, and %q to rules", connection, name, h[name], visible[name])
			}
		}
	}
}

func TestARuleIsNotSelectedByAHeaderThatTheBackendWillNotSee(t *testing.T) {
	if rule := Compile(Pattern{Headers: map[string]string{"X-Plan": "pro"}}); rule.Selects(read("GET /|X-Plan: pro|Connection: X-Plan")) {
		t.Error("it is selected")
	}
}

func TestAUsualRequestIsReadAndMatchedWithoutAnAllocation(t *testing.T) {
	rules := NewRules([]Rule{Compile(Pattern{Path: "/login"}), Compile(Pattern{Path: "/static/*"})})
	for _, text := range []string{"GET /static/a-1.css?v=2", "GET /login/|Connection: keep-alive", "GET /|Connection: close", "GET /|Connection: X-Absent"} {
		r, trust := sent(text), &Trust{}
		allocations := testing.AllocsPerRun(5, func() {
			var f Request
			f.Read(r, trust)
			rules.Match(&f, make([]int, 0, 4))
		})
		if allocations != 0 {
			t.Errorf("%s: got %v allocations", text, allocations)
		}
	}
}

func TestAValueIsTrustedOnlyIfATrustedPeerSendsItOnce(t *testing.T) {
	for headers, want := range map[string]string{
		"":                              "",
		"|X-Tenant: a":                  "a",
		"|X-Tenant: a|X-Tenant: b":      "",
		"|X-Tenant: a|:peer: 192.0.2.9": "",
	} {
		f := read("GET /" + headers)
		if got, host := f.TrustedValue("X-Tenant"), f.TrustedValue("Host"); got != want || host != "shop.example" {
			t.Errorf("%q: got %q at %q, want %q", headers, got, host, want)
		}
	}
}

func TestAPreflightIsAnonymousOnlyWithoutAKeyAndAnOverride(t *testing.T) {
	const origin, method = "|Origin: https://a.example", "|Access-Control-Request-Method: PUT"
	for text, want := range map[string]bool{
		"OPTIONS /" + origin + method:             true,
		"GET /" + origin + method:                 false,
		"OPTIONS /" + origin:                      false,
		"OPTIONS /" + method:                      false,
		"OPTIONS /?_method=PUT" + origin + method: false,
	} {
		f := read(text)
		if got := f.AnonymousPreflight(); got != want {
			t.Errorf("%s: got %t", text, got)
		}
		f.Team = "a"
		if f.AnonymousPreflight() {
			t.Errorf("%s: anonymous with a team's key", text)
		}
	}
}
