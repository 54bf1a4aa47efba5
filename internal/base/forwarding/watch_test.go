package forwarding

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// traffic describes the i-th request: its counted client, and lines of headers.
type traffic func(i int) (client string, header []string)

func from(client string, header ...string) traffic {
	return func(i int) (string, []string) {
		number := strings.NewReplacer("#", fmt.Sprint(i), "%", fmt.Sprint(i%4))
		return number.Replace(client), strings.Split(number.Replace(strings.Join(header, "\n")), "\n")
	}
}

// every sends each n-th request from rare, and the others from usual.
func every(n int, rare, usual traffic) traffic {
	return func(i int) (string, []string) {
		if i%n == 0 {
			return rare(i)
		}
		return usual(i)
	}
}

func (t traffic) request(i int, frontend Frontend) *Request {
	client, lines := t(i)
	r := &Request{Frontend: frontend, Client: netip.MustParseAddr(client), Limit: "each", Appended: frontend != Listener && frontend != Program, Header: http.Header{}}
	for _, line := range lines {
		if name, value, ok := strings.Cut(line, ": "); ok {
			r.Header.Add(name, value)
		}
	}
	return r
}

// In these cases, # is a different number in each request, and % is one of four numbers.
func TestABalancerIsFoundButNoFloodOrVisitor(t *testing.T) {
	const private, public, visitor, hops = "10.0.0.5", "203.0.113.5", "198.51.100.#", "X-Forwarded-For: "
	direct := from(visitor)
	for name, c := range map[string]struct {
		frontend Frontend
		traffic  traffic
		want     string // the address, and a part of the fix
	}{
		"a private balancer":               {Listener, from(private, hops+visitor), private + " trusted_hops: auto"},
		"one with few of the requests":     {Listener, every(60, from(private, hops+visitor), direct), private + " trusted_peers"},
		"one in a pod network":             {Listener, every(9, from("100.64.0.1", hops+visitor), direct), "100.64.0.1 trusted_peers"},
		"one behind a trusted one":         {Listener, from(private, hops+visitor, hops+private), private + " trusted_peers"},
		"a public balancer":                {Listener, every(20, direct, from(public, hops+"192.0.2.1, "+visitor)), public + " trusted_hops"},
		"a CDN with several addresses":     {Listener, every(2, from(public, "CF-Connecting-IP: "+visitor), from("192.0.2.%", "CF-Connecting-IP: "+visitor)), public + " trusted_hops"},
		"nginx's check":                    {Nginx, from(private, hops+private, "X-Subak-Forwarded-For: "+visitor), private + " real_ip_recursive on"},
		"HAProxy":                          {HAProxy, from(private, "X-Real-IP: "+visitor), private + " req.hdr_ip(x-forwarded-for,-1) if { src NETWORKS }"},
		"an unnamed Lua module":            {NginxOrHAProxy, from(private, hops+visitor), private + " on, or put http-request"},
		"Caddy":                            {Caddy, from(private, hops+private, "X-Subak-Forwarded-For: "+visitor), private + " trusted_proxies"},
		"Caddy behind a CDN":               {Caddy, from(public, hops+public, "True-Client-IP: "+visitor), public + " trusted_proxies"},
		"Traefik":                          {Traefik, from(private, hops+private, "X-Client-IP: "+visitor), private + " forwardedHeaders.trustedIPs"},
		"Traefik behind a CDN":             {Traefik, from(public, hops+public, "CF-Connecting-IP: "+visitor), public + " forwardedHeaders.trustedIPs"},
		"a cache":                          {Cache, from(private, hops+visitor+", "+private), private + " the cache's own address"},
		"a program":                        {Program, from(private, hops+visitor), private + " TrustedHops"},
		"a program behind a CDN":           {Program, from(private, "X-Real-IP: "+visitor), private + " appends to X-Forwarded-For"},
		"one on loopback":                  {Listener, from("127.0.0.1", hops+visitor), "127.0.0.1 trusted_hops"},
		"one on a link":                    {Listener, from("169.254.8.1", hops+visitor), "169.254.8.1 trusted_hops"},
		"one that appends itself":          {Listener, from(private, hops+visitor+", "+private), private + " trusted_hops"},
		"one that adds a line":             {Listener, from(private, hops+private, hops+visitor, hops+private), private + " trusted_hops"},
		"a check with an empty list":       {Nginx, from(private, hops+private, "X-Subak-Forwarded-For: ", "X-Real-IP: "+visitor), private + " real_ip_header X-Forwarded-For"},
		"the busiest of a CDN's addresses": {Listener, every(5, from("192.0.2.1", hops+visitor), from(public, hops+visitor)), public + " trusted_hops"},

		"direct visitors":                    {Listener, direct, ""},
		"a flood":                            {Listener, from(private), ""},
		"a flood that names one client":      {Listener, from(public, hops+"192.0.2.1"), ""},
		"two clients of a private proxy":     {Listener, every(2, from(private, hops+"192.0.2.1"), from(private, hops+"192.0.2.2")), ""},
		"a liar among visitors":              {Listener, every(5, direct, from(public, hops+visitor)), ""},
		"a trusted balancer":                 {Listener, from("10.1.0.#", hops+"10.1.0.#"), ""},
		"a trusted balancer with ports":      {Listener, from("10.1.0.%", hops+"10.1.0.%:40#"), ""},
		"trusted hops after the client":      {Nginx, from("10.1.0.1", "X-Subak-Forwarded-For: 10.1.0.1, 192.0.2.#", "X-Real-IP: 192.0.2.#"), ""},
		"visitors who pass several edges":    {Nginx, every(8, from(public, "X-Real-IP: 192.0.2.#"), from(visitor, "X-Real-IP: 192.0.2.%")), ""},
		"several browsers":                   {Traefik, from(private, hops+private, "User-Agent: browser %"), ""},
		"Traefik's own address":              {Traefik, from(private, hops+private, "X-Real-IP: "+visitor), ""},
		"a header with the counted client":   {Listener, from(private, "X-Real-IP: "+private+":40#"), ""},
		"lies before a proxy's one client":   {Listener, from(private, hops+visitor+", 192.0.2.1, "+private), ""},
		"visitors with a proxy each":         {Listener, from("10.1.0.#", hops+visitor), ""},
		"a few proxies with one client each": {Listener, from("192.0.2.%", hops+"198.51.100.%"), ""},
		"one client in two headers":          {Listener, every(3, from(private), every(2, from(private, hops+"192.0.2.1"), from(private, "X-Real-IP: 192.0.2.2"))), ""},
	} {
		t.Run(name, func(t *testing.T) {
			var w Watch
			const requests, gap = 250, int64(time.Second / 10)
			for i := range requests {
				w.Record(int64(i)*gap, c.traffic.request(i, c.frontend))
			}
			f, found := w.Find(requests * gap)
			address, fix, _ := strings.Cut(c.want, " ")
			if found != (c.want != "") || found && (f.Address.String() != address || !strings.Contains(f.Fix, fix) || f.Private != (address != public)) {
				t.Errorf("got %+v, want %q", f, c.want)
			}
			if f, found := w.Find(requests*gap + int64(reportPeriod)); found {
				t.Errorf("long after the last request, got %+v", f)
			}
		})
	}
}

// findingAfter records 100 requests of each kind of traffic in turn.
func findingAfter(frontend Frontend, phases ...traffic) (Finding, bool) {
	var w Watch
	for _, phase := range phases {
		for i := range 100 {
			w.Record(0, phase.request(i, frontend))
		}
	}
	return w.Find(0)
}

func TestNoRequestChoosesTheFix(t *testing.T) {
	for frontend := range Cache + 1 {
		first, _ := findingAfter(frontend, from("10.0.0.5", "X-Forwarded-For: 192.0.2.#"))
		for _, header := range []string{"X-Forwarded-For", "CF-Connecting-IP", "True-Client-IP", "X-Client-IP"} {
			if f, found := findingAfter(frontend, from("203.0.113.9", header+": 192.0.2.#")); !found || f.Fix != first.Fix {
				t.Errorf("frontend %d with %s: got %q, want %q", frontend, header, f.Fix, first.Fix)
			}
		}
		if !strings.Contains(first.Fix, "escape the limit") {
			t.Errorf("frontend %d: %q has no warning", frontend, first.Fix)
		}
	}
}

func TestAFindingEndsOnceTheProxyIsTrusted(t *testing.T) {
	const received = "X-Subak-Forwarded-For: "
	untrusted, trusted := from("10.0.0.5", received+"192.0.2.#"), from("192.0.2.#", received+"192.0.2.#")
	liar := from("203.0.113.9", received+"192.0.2.#, 203.0.113.9")
	for name, c := range map[string]struct {
		phases []traffic
		want   bool
	}{
		"it is trusted":                 {[]traffic{untrusted, trusted}, false},
		"a liar floods it then":         {[]traffic{untrusted, trusted, liar, liar}, false},
		"it is no longer trusted":       {[]traffic{trusted, untrusted}, true},
		"only another one is trusted":   {[]traffic{untrusted, every(4, untrusted, trusted)}, true},
		"visitors come without a proxy": {[]traffic{untrusted, from("192.0.2.#", "X-Forwarded-For: 192.0.2.#")}, true},
	} {
		if f, found := findingAfter(Nginx, c.phases...); found != c.want {
			t.Errorf("%s: got %+v", name, f)
		}
	}
}

func TestAStatedClientIsNeverTakenForAProxy(t *testing.T) {
	var w Watch
	for i := range 9 {
		r := from("10.0.0.5", "X-Forwarded-For: 192.0.2.#").request(i, Traefik)
		r.Stated = true
		w.Record(0, r)
	}
	if f, found := w.Find(0); found {
		t.Errorf("got %+v", f)
	}
}

func TestAFloodCostsAFewSamplesAndNoAllocation(t *testing.T) {
	var w Watch
	r, taken := from("10.0.0.5", "X-Forwarded-For: 192.0.2.1, 10.0.0.5").request(0, Listener), 0
	for now := int64(time.Hour); now < int64(time.Hour+3*time.Second); now += int64(time.Millisecond) {
		if w.Wants(now) {
			taken++
			w.Record(now, r)
		}
	}
	if taken != 3*samplesPerSecond {
		t.Errorf("took %d samples in three seconds, want %d", taken, 3*samplesPerSecond)
	}
	if n := testing.AllocsPerRun(100, func() { w.Record(0, r) }); n > 0 {
		t.Errorf("a sample takes %v allocations", n)
	}
}

func TestAFindingSaysThatItIsAGuessAndWhoSharesWhat(t *testing.T) {
	for limit, want := range map[string]string{"each": "one count of key limit each", "": "the limit of one client address"} {
		var w Watch
		for i := range 9 {
			w.Record(0, &Request{Frontend: Envoy, Client: netip.MustParseAddr("10.0.0.5"), Limit: limit, Hops: fmt.Sprint("192.0.2.", i)})
		}
		if f, _ := w.Find(0); !strings.HasPrefix(f.Cause, "10.0.0.5 may be a proxy") || !strings.HasSuffix(f.Cause, want) || !strings.Contains(f.Fix, "xff_num_trusted_hops") {
			t.Errorf("got %+v, want %q", f, want)
		}
	}
}

func TestClientsThatWereNamedLongAgoAreNoEvidence(t *testing.T) {
	for _, client := range []string{"10.0.0.5", "203.0.113.5"} {
		var w Watch
		for i := range 9 {
			now := int64(i) * int64(reportPeriod) * 2 / 3
			w.Record(now, from(client, "X-Forwarded-For: 192.0.2.#").request(i, Listener))
			if f, found := w.Find(now); found {
				t.Errorf("got %+v", f)
			}
		}
	}
}

func TestRequestsWithoutAnAddressDoNotDisplaceTheEvidence(t *testing.T) {
	var w Watch
	for i := range 3 {
		w.Record(0, from("203.0.113.5", "X-Forwarded-For: 192.0.2.#").request(i, Listener))
	}
	for range 1000 {
		w.Record(0, &Request{})
	}
	if _, found := w.Find(0); !found {
		t.Error("the balancer is no longer found")
	}
}
