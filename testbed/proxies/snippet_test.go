//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

func caddyOnSnippet(_ *testing.T, r *stage, text, added string) *rig.Process {
	conf := fmt.Sprintf("{\n\tadmin off\n\tauto_https off\n}\nimport %s\nhttp://%s {\n%s}\n",
		r.writeCaddySnippet(text), r.site, added+"reverse_proxy "+r.origin.addr+"\n")
	return r.runCaddy("caddy", conf)
}

func traefikOnSnippet(t *testing.T, r *stage, text, added string) *rig.Process {
	return traefikBehind(t, r, text, added, "")
}

// traefikBehind trusts the forwarding headers of a balancer, unless its address is empty.
func traefikBehind(t *testing.T, r *stage, text, added, balancer string) *rig.Process {
	trust := ""
	if balancer != "" {
		trust = ", forwardedHeaders: {trustedIPs: [" + balancer + "]}"
	}
	free := strings.NewReplacer(traefikAddr, fleet.FreeAddress(t))
	if err := os.Mkdir(r.dir+"/dynamic", 0o755); err != nil {
		t.Fatal(err)
	}
	r.write("dynamic/subak.yaml", free.Replace(text))
	r.write("dynamic/site.yaml", "http:\n  routers: {site: {rule: PathPrefix(`/`), middlewares: [subak@file], service: site}}\n"+
		"  services: {site: {loadBalancer: {servers: [{url: 'http://"+r.origin.addr+"'}]}}}\n")
	return runTraefik(t, r, free.Replace(added)+fmt.Sprintf("  web: {address: %q%s}\nproviders:\n  file: {directory: %s/dynamic}\n", r.site, trust, r.dir))
}

func TestCaddyAndTraefikRunTheirSnippets(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T, *stage, string, string) *rig.Process{"caddy": caddyOnSnippet, "traefik": traefikOnSnippet} {
		for fallback, without := range map[string][]int{"pass": {http.StatusOK}, "refuse": {http.StatusBadGateway, http.StatusGatewayTimeout}} {
			t.Run(name+"/"+fallback, func(t *testing.T) {
				t.Parallel()
				r := newStage(t)
				text, added := r.snippet(name, "--fallback", fallback)
				proxy := start(t, r, text, added)
				want := func(path string, statuses ...int) {
					r.until(proxy, fmt.Sprint(statuses, " for ", path), func() bool { return slices.Contains(statuses, send(t, "POST", r.url(path), "").StatusCode) })
				}
				want("/page", http.StatusTooManyRequests)
				want("/api/x", http.StatusOK)
				r.node.Kill()
				want("/page", without...)
			})
		}
	}
}
