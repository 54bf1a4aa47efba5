package gate_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// siteBlocks returns a listener at which shop.example and [2001:db8::1] are blocked.
func siteBlocks(t *testing.T) *keyed {
	site := keylimittest.Limit(1000, policy.Source{From: policy.Host})
	site.Keys = map[string]policy.Allowed{"shop.example": {Blocked: true}, "[2001:db8::1]": {Blocked: true}}
	return newKeyed(t, gate.Config{TrustedHops: 1}, site)
}

func statusOfHead(t *testing.T, u *url.URL, head string) int {
	_, in := raw(t, u, head+"\n\n")
	res, err := http.ReadResponse(in, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	return res.StatusCode
}

// statusOfAuthority writes its own frames, because an HTTP/2 client would correct or reject the host.
// A reset stream counts as 400.
func statusOfAuthority(t *testing.T, u *url.URL, authority string) int {
	c, in := raw(t, u, "")
	io.WriteString(c, http2.ClientPreface)
	var block bytes.Buffer
	fields := hpack.NewEncoder(&block)
	for _, f := range [][2]string{{":method", "GET"}, {":scheme", "http"}, {":path", "/"}, {":authority", authority}} {
		fields.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]})
	}
	frames := http2.NewFramer(c, in)
	frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	frames.WriteSettings()
	frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
	for {
		frame, err := frames.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		switch frame := frame.(type) {
		case *http2.RSTStreamFrame:
			return http.StatusBadRequest
		case *http2.MetaHeadersFrame:
			status, _ := strconv.Atoi(frame.PseudoValue("status"))
			return status
		}
	}
}

func (k *keyed) statusOfAsk(description string) int {
	w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/quota/ask", strings.NewReader(description))
	r.Header.Set("Content-Type", "application/octet-stream")
	k.ServeAsk(w, r, gate.OwnProxy, false)
	return w.Code
}

func TestNoSpellingOfAHostEscapesItsBlock(t *testing.T) {
	k := siteBlocks(t)
	u := serve(t, k)
	const check = "GET /v1/check HTTP/1.1\nHost: subak\n"
	for form, status := range map[string]func(host string) int{
		"Host header":   func(host string) int { return statusOfHead(t, u, "GET / HTTP/1.1\nHost: "+host) },
		"absolute form": func(host string) int { return statusOfHead(t, u, "GET http://"+host+"/ HTTP/1.1\nHost: open.example") },
		"authority":     func(host string) int { return statusOfAuthority(t, u, host) },
		"nginx's check": func(host string) int {
			return statusOfHead(t, u, "GET /v1/check HTTP/1.1\nX-Original-URI: /\nHost: "+host)
		},
		"absolute form in a check": func(host string) int { return statusOfHead(t, u, check+"X-Original-URI: http://"+host+"/") },
		"Caddy's check":            func(host string) int { return statusOfHead(t, u, check+"X-Forwarded-Uri: /\nX-Forwarded-Host: "+host) },
		"ask":                      func(host string) int { return k.statusOfAsk("192.0.2.1\nGET\n/\n" + host) },
	} {
		for want, hosts := range map[int][]string{
			http.StatusOK:              {"open.example", "Open.example.:80", "[2001:db8::2]"},
			http.StatusTooManyRequests: {"shop.example", "SHOP.example.", "shop.example:", "shop.example.:080", "[2001:DB8:0::01]:80"},
			http.StatusBadRequest: {
				"shop.example..", "shop.example..:80", ".shop.example", "shop.example:x", "a@shop.example", "shop%2eexample",
				"shop.example,a", "shop.example a", "bücher.example", "\u212a.example", strings.Repeat("a.", 127) + "a",
			},
		} {
			for _, host := range hosts {
				if got := status(host); got != want {
					t.Errorf("%s with %q: got %d, want %d", form, host, got, want)
				}
			}
		}
	}
}

func TestADescribedRequestWithTwoHostsIsMalformed(t *testing.T) {
	k := siteBlocks(t)
	u := serve(t, k)
	const check = "GET /v1/check HTTP/1.1\nHost: open.example\n"
	for other, want := range map[string]int{"Open.example.:80": 200, "shop.example": 400, "open.example:x": 400} {
		for form, got := range map[string]int{
			"X-Subak-Host":    statusOfHead(t, u, check+"X-Original-URI: /\nX-Subak-Host: "+other),
			"X-Forwarded-Uri": statusOfHead(t, u, check+"X-Forwarded-Host: open.example\nX-Forwarded-Uri: http://"+other+"/"),
			"ask":             k.statusOfAsk("192.0.2.1\nGET\n/\nopen.example\nhost: " + other),
		} {
			if got != want {
				t.Errorf("%s with %q: got %d, want %d", form, other, got, want)
			}
		}
	}
}

func TestHostPatternsAreInNormalForm(t *testing.T) {
	for pattern, host := range map[string]string{"Shop.Example.": "shop.example", "*.Bücher.example": "www.xn--bcher-kva.example"} {
		for _, m := range []policy.Match{{Host: pattern}, {Headers: map[string]string{"Host": pattern}}} {
			limit := keylimittest.Limit(1, policy.Source{From: policy.Client})
			limit.Match = m
			limit.Default = policy.Allowed{Blocked: true}
			byKey := newKeyed(t, gate.Config{}, limit)
			wantStatus(t, byKey.do("http://"+host+"/"), 429)
			wantStatus(t, byKey.do("http://open.example/"), 200)

			byRule := newKeyed(t, gate.Config{Rules: []gate.Rule{
				{Match: matchspec.Match{Host: m.Host, Headers: m.Headers}, Target: gate.Target{Budget: "origin", Class: "high"}},
			}})
			byRule.do("http://" + host + "/")
			if got := byRule.counts(0).Admitted; got != 1 {
				t.Errorf("the rule %+v has admitted %d requests for %s, want 1", m, got, host)
			}
		}
	}
}
