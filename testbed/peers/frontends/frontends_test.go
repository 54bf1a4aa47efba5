package frontends

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"bufio"
	"bytes"

	"google.golang.org/protobuf/proto"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/drive"
)

func TestNodesOfAllFrontendsHaveAValidConfiguration(t *testing.T) {
	for name, frontend := range map[string]string{
		"check": checkListener, "check with tenants": tenantListener, "proxy": proxyListener("127.0.0.1:9"), "rls": rpcFrontend(""), "rls with tenants": rpcFrontend("api_key"),
		"access log": loggingListener("127.0.0.1:9", "all", "access.log"), "host rules": hostsListener(3),
	} {
		for _, tenants := range []string{"", keyTenants} {
			if _, err := config.Parse(name, []byte(nodeFile("127.0.0.1:7", "127.0.0.1:8", "127.0.0.1:9", unreachedLimit, tenants, frontend))); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

func TestNodesWithAKeyLimitHaveAValidConfiguration(t *testing.T) {
	at := []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}
	if _, err := config.Parse("n0", []byte(keyNodeFile("n0", 0, rig.NewKey(), envoyKeyLimit("min"), zipfKeys, at, at[1:], at[2:]))); err != nil {
		t.Error(err)
	}
}

func TestRequestsAreWhatTheySay(t *testing.T) {
	r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(request("/v1/check", checkFields()...))))
	if err != nil {
		t.Fatal(err)
	}
	if r.Header.Get("X-Original-Uri") != proxyPath || r.URL.Path != "/v1/check" || r.Host == "" {
		t.Errorf("%+v", r)
	}
	m, vary := rpcRequest()
	copy(m[vary:], fmt.Sprintf("%08x", 0xabc))
	var call ratelimit.RateLimitRequest
	if err := proto.Unmarshal(m, &call); err != nil {
		t.Fatal(err)
	}
	if e := call.Descriptors[0].Entries; call.Domain != "edge" || e[1].Key != "api_key" || e[1].Value != "00000abc" {
		t.Errorf("%v", &call)
	}
}

func TestTheNumberOfRequestsIsReadFromWrk(t *testing.T) {
	const usual = `Running 1s test @ http://127.0.0.1:1/
  1 threads and 32 connections
  Thread Stats   Avg      Stdev     Max   +/- Stdev
    Latency   540.12us  301.22us   6.51ms   88.61%
    Req/Sec    59.91k     3.79k   65.56k    72.73%
  65464 requests in 1.10s, 4.93MB read
Requests/sec:  59526.45
Transfer/sec:      4.49MB
`
	r, err := parseWrk(usual)
	if err != nil || r.Ops != 65464 || r.Elapsed != 1100*time.Millisecond {
		t.Errorf("%+v, %v", r, err)
	}
	for name, bad := range map[string]string{
		"nothing": "", "refusals": usual + "  Non-2xx or 3xx responses: 12\n", "errors": usual + "  Socket errors: connect 0, read 1\n",
	} {
		if r, err := parseWrk(bad); err == nil {
			t.Errorf("%s: %+v without an error", name, r)
		}
	}
}

func TestH2loadMustHaveHadEveryRequestServedOrRefused(t *testing.T) {
	const usual = `TLS Protocol: TLSv1.3
Cipher: TLS_AES_128_GCM_SHA256
Application protocol: h2
progress: 100% done

finished in 412.50ms, 2424.24 req/s, 1.10MB/s
requests: 1000 total, 1000 started, 1000 done, 5 succeeded, 995 failed, 0 errored, 0 timeout
status codes: 5 2xx, 0 3xx, 995 4xx, 0 5xx
`
	if r, err := parseH2load(usual, 1000); err != nil || r.Ops != 1000 || r.Value != 995 || r.Elapsed != 412500*time.Microsecond {
		t.Errorf("%+v, %v", r, err)
	}
	for good, bad := range map[string]string{usual: "", ": h2": ": http/1.1", "AES_128": "AES_256", "995 4xx, 0 5xx": "994 4xx, 1 5xx"} {
		if r, err := parseH2load(strings.Replace(usual, good, bad, 1), 1000); err == nil {
			t.Errorf("with %q: %+v without an error", bad, r)
		}
	}
}

func TestAFloodThatWasNotLimitedAsClaimedFailsItsBatch(t *testing.T) {
	f := new(Bench).newFloodTrial(drive.HTTP2, 200, 100, time.Second)
	for _, tc := range []struct {
		name   string
		d      defence
		counts drive.FloodCounts
		wantOK bool
	}{
		{"refused beyond the cap", f.node(), drive.FloodCounts{Served: 500, Refused: 9000}, true},
		{"held beyond the cap", f.nginxQueueing(), drive.FloodCounts{Served: 200}, true},
		{"served beyond the cap", f.node(), drive.FloodCounts{Served: 700, Refused: 9000}, false},
		{"mostly server errors", f.node(), drive.FloodCounts{Served: 500, Refused: 100, Failed: 9000}, false},
		{"closed again and again", f.node(), drive.FloodCounts{Served: 500, Refused: 9000, Reconnects: 201}, false},
		{"refused instead of held", f.haproxyTarpit(), drive.FloodCounts{Served: 200, Refused: 1}, false},
	} {
		if err := f.check(tc.d, tc.counts, 4*time.Second); (err == nil) != tc.wantOK {
			t.Errorf("%s: %v, want success: %v", tc.name, err, tc.wantOK)
		}
	}
}

func TestExpectationIDsAreUnique(t *testing.T) {
	b := &Bench{Scale: Scale{Keys: 5}}
	seen := map[string]bool{}
	for _, c := range b.Cases() {
		for _, cl := range c.Expectations {
			if seen[cl.ID] || !strings.HasPrefix(cl.ID, c.ID) {
				t.Errorf("expectation %q of case %q", cl.ID, c.ID)
			}
			seen[cl.ID] = true
			if cl.Side >= len(c.Sides) || cl.Other >= len(c.Sides) {
				t.Errorf("expectation %q is about side %d or %d of %d", cl.ID, cl.Side, cl.Other, len(c.Sides))
			}
		}
	}
}
