package gate_test

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A key that an operator copies from a request must normalize to the same key as the request does.
// Otherwise "subak key block" would report success but block a key that no request has.
func TestAKeyCopiedFromARequestNamesThatRequestsKey(t *testing.T) {
	of := func(from policy.From, name string) []policy.Source { return []policy.Source{{From: from, Name: name}} }
	two := append(of(policy.Header, "A"), of(policy.Header, "B")...)
	for _, c := range []struct {
		per              []policy.Source
		request, written string
	}{
		{of(policy.Cookie, "sid"), "/|Cookie: sid=s%3Aa.b%2Bc", "s%3Aa.b%2Bc"},
		{of(policy.Cookie, "sid"), "/|Cookie: sid=s%3Aa.b%2Bc", "s:a.b+c"},
		{of(policy.Cookie, "sid"), `/|Cookie: sid="a"`, `"a"`},
		{of(policy.Query, "key"), "/?key=a%2Bb%3D", "a%2Bb%3D"},
		{of(policy.Query, "key"), "/?key=5%25", "5%"},
		{of(policy.Path, ""), "/caf%C3%A9//x/", "/caf%C3%A9//x/"},
		{of(policy.Header, "Host"), "http://Shop.example:8080/", "Shop.example:8080"},
		{of(policy.Header, "A"), "/|A: a%41", "a%41"},
		{two, "/|A: a%b|B: c%2C", "a%b,c%2C"},
		{two, "/|A: a,b|B: c", "a%2Cb,c"},
	} {
		l := keylimittest.Limit(1, c.per...)
		k, request := newKeyed(t, gate.Config{}, l), strings.Split(c.request, "|")
		wantStatus(t, k.do(request[0], request[1:]...), 200)
		wantStatus(t, k.do(request[0], request[1:]...), 429)
		if got, err := l.Canonical(c.written); err != nil || got != k.LastRefused() {
			t.Errorf("%q is spelled %q, but the gate counts %q: %v", c.written, got, k.LastRefused(), err)
		}
	}
}
