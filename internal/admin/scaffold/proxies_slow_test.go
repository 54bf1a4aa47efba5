//go:build slow

package scaffold

import (
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/snippet"
)

func TestAJobHasTheSameLimitsAtEveryProxy(t *testing.T) {
	eachJobAtEachProxy(t, func(t *testing.T, a Answers) {
		proxy := a[Proxy]
		for _, nodes := range []string{"1", "3", "10.0.0.1,fra.example", "fd00::1,fd00::2"} {
			a[Nodes], a[Proxy] = nodes, none
			want := loadAll(t, Options{a, false, allFree})[0]
			a[Proxy] = proxy
			got := loadAll(t, Options{a, false, allFree})[0]
			if !reflect.DeepEqual(got.Specs(), want.Specs()) || len(got.KeyLimits) != len(want.KeyLimits) {
				t.Errorf("on %s: budgets %+v, key limits %+v", nodes, got.Specs(), got.KeyLimits)
			}
			for _, w := range got.Warnings() {
				if !strings.Contains(w, "let your proxy overwrite them") {
					t.Errorf("on %s: %s", nodes, w)
				}
			}
			if _, err := snippet.Write(proxy, got, snippet.Options{Module: "/m.lua"}); err != nil {
				t.Errorf("on %s: %v", nodes, err)
			}
		}
	})
}

// Fewer nodes get the same ports as the first of these.
func TestASnippetNamesNoPortOfANodeButItsFrontend(t *testing.T) {
	eachJobAtEachProxy(t, func(t *testing.T, a Answers) {
		a[Nodes] = strconv.Itoa(maxLocalNodes)
		nodes := loadAll(t, Options{a, false, allFree})
		s, err := snippet.Write(a[Proxy], nodes[0], snippet.Options{Module: "/m.lua"})
		if err != nil {
			t.Fatal(err)
		}
		for i, n := range nodes {
			addresses := []netip.AddrPort{n.Gossip.Listen, netip.MustParseAddrPort(n.Admin.Listen.Address)}
			if i > 0 && len(n.Listeners) > 0 {
				addresses = append(addresses, n.Listeners[0].Listen)
			}
			for _, at := range addresses {
				if regexp.MustCompile(fmt.Sprintf(`(127\.0\.0\.1|//):%d\b`, at.Port())).MatchString(s.Text) {
					t.Errorf("both the proxy and %s use %v", n.Node.Name, at)
				}
			}
		}
	})
}
