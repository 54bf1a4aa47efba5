//go:build slow

package proxies

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// warningsWhenExposed returns the errors or warnings of config check about the listener, if it had a public address.
func (a *advisedSite) warningsWhenExposed() string {
	a.write("exposed.yaml", strings.Replace(a.machine.Read(a.t, "subak.yaml"), "listen: 127.0.0.1", "listen: 0.0.0.0", 1))
	out, _ := a.machine.Run("subak", "config", "check", "exposed.yaml") // it fails if there are errors
	return strings.Join(regexp.MustCompile(`(?m)^(warning:.*listener|exposed.yaml:\d).*$`).FindAllString(out, -1), "\n")
}

func TestAHeaderThatOnlyAListedProxySetsLiftsNoStrangersLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ limit, listener, fix string }{
		"a rule": {"", "rules: [{match: {header: {X-Plan: pro}}, allow: true}]", "let your proxy overwrite that header in every request, and list the proxy"},
		"a plan": {", plans: {header: X-Plan, limits: {pro: unlimited}}", "", "let your proxy overwrite that header in every request, and list the proxy"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := startAdvised(t, advisedFrontends()[0], trust{})
			a.limitFields = c.limit
			a.writeListener([]string{c.listener})
			if !strings.Contains(a.warningsWhenExposed(), c.fix) {
				t.Fatalf("config check says: %s", a.warningsWhenExposed())
			}
			a.apply(trust{listener: []string{c.listener, "trusted_hops: auto", "trusted_peers: [" + ownBalancer + "/32]"}})
			a.wantServed("a paying visitor", 20, 20, ownBalancer, "X-Forwarded-For: 192.0.2.1", "X-Plan: pro")
			a.wantServed("another visitor", eachClient, 20, ownBalancer, "X-Forwarded-For: 192.0.2.2", "X-Plan: free")
			a.wantServed("a stranger", eachClient, 20, stranger, "X-Plan: pro")
			if again := a.warningsWhenExposed(); again != "" {
				t.Errorf("after the fix, config check says: %s", again)
			}
		})
	}
}

func TestTheFixesOfConfigCheckForATCPBalancerKeepAClientToItsAddress(t *testing.T) {
	t.Parallel()
	a := startAdvised(t, advisedFrontends()[0], trust{})
	for fix, fields := range map[string][]string{
		"remove trusted_hops": {"proxy_protocol_from: [0.0.0.0/0]", "trusted_hops: 1"},
		"in proxy_protocol_from by the network of your load balancer": {"proxy_protocol_from: [0.0.0.0/0]"},
	} {
		a.writeListener(fields)
		if said := a.warningsWhenExposed(); !strings.Contains(said, fix) {
			t.Fatalf("config check says %s, want %q", said, fix)
		}
	}
	a.apply(trust{listener: []string{"proxy_protocol_from: [" + ownBalancer + "/32]"}})
	for _, visitor := range []string{"192.0.2.1", "192.0.2.2"} {
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ownBalancer)}}).DialContext(ctx, network, address)
			if err == nil {
				_, err = fmt.Fprintf(c, "PROXY TCP4 %s 127.0.0.1 1 80\r\n", visitor)
			}
			return c, err
		}
		a.clients[visitor] = &http.Client{Transport: &http.Transport{DialContext: dial}}
		a.wantServed("a liar at "+visitor, eachClient, 20, visitor, lies, "X-Forwarded-For: #")
	}
	if again := a.warningsWhenExposed(); again != "" {
		t.Errorf("after the fixes, config check says: %s", again)
	}
}
