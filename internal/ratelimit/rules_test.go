package ratelimit_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"

	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

const manyShapes = `domain: d
descriptors:
  - {key: user, rate_limit: {unit: hour, requests_per_unit: 9}}
  - {key: user, value: root, rate_limit: {unit: day, requests_per_unit: 9}}
  - {key: remote_address, rate_limit: {unit: hour, requests_per_unit: 9}}
  - {key: file, value: "img/*", share_threshold: true, rate_limit: {unit: hour, requests_per_unit: 9}}
  - key: route
    value: cart
    descriptors: [{key: org, descriptors: [{key: id, value: "u*", rate_limit: {unit: hour, requests_per_unit: 9}}]}]
`

func TestFindResolvesAKeyToItsCounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := three(t, near, ratelimit.Settings{Prefix: "p"}, manyShapes)
		nested := descriptor("route", "cart")
		nested.Entries = append(nested.Entries, &commonv3.RateLimitDescriptor_Entry{Key: "org", Value: "a,b"}, &commonv3.RateLimitDescriptor_Entry{Key: "id", Value: "u7"})
		nodes[0].request(t, call(costing(2, "user", "ada"), costing(3, "user", "root"), costing(4, "remote_address", "192.0.2.1"), costing(5, "file", "img/a"), nested))
		rules := map[string]*ratelimit.Rule{}
		for name, rule := range nodes[1].Rules() {
			rules[name] = rule()
		}
		for _, c := range [][3]string{
			{"d.user", "ada", `d.user "" 2`}, {"d.user", "user=ada", `d.user "" 2`}, {"d", "user=ada", `d.user "" 2`}, {"d.user", "bob", `d.user "" 0`},
			{"d.user", "root", "another limit comes before"}, {"d", "user=root", `d.user_root "root" 3`}, {"d.user_root", "root", `d.user_root "root" 3`},
			{"d.remote_address", "192.0.2.1", `"192.0.2.1" 4`}, {"d", "file=img/b", `d.file_img/* "img/*" 5`}, {"d.file_img/*", "img/*", `"img/*" 5`},
			{"d.route_cart.org.id_u*", "a%2Cb, u7", `"" 1`}, {"d", "route=cart,org=a%2Cb,id=u7", `d.route_cart.org.id_u* "" 1`},
			{"d.route_cart.org.id_u*", "a,x7", "does not match"}, {"d.route_cart.org.id_u*", "u7", "one value for each"}, {"d", "ada", "whole descriptor"},
		} {
			caller, err := rules[c[0]].Find(c[1])
			got := fmt.Sprint(err)
			if err == nil {
				hits, _, _ := caller.Count(t.Context())
				got = fmt.Sprintf("%s %q %d", caller.Rule.Name, caller.Text, hits)
			}
			if !strings.Contains(got, c[2]) {
				t.Errorf("%s %s: got %s, want %s", c[0], c[1], got, c[2])
			}
		}
		ada, _ := rules["d.user"].Find("ada")
		if !ada.Reset(t.Context()) || nodes[2].request(t, call(descriptor("user", "ada"))).GetStatuses()[0].GetLimitRemaining() != 8 {
			t.Error("a reset at one node must give the caller its whole limit at another")
		}
	})
}

func TestNamingARefusedCallerAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := three(t, near, ratelimit.Settings{}, manyShapes)[0]
		c := &ratelimit.Call{Domain: "d", Hits: 10, Descriptors: []ratelimit.Descriptor{{Entries: []tree.Entry{{Key: "user", Value: "ada"}}}}}
		if err := n.Evaluate(t.Context(), c); err != nil || !c.Over {
			t.Fatalf("over: %t, %v", c.Over, err)
		}
		var line accesslog.Entry
		if allocs := testing.AllocsPerRun(100, func() { n.Log(c, &c.Statuses[0], &line) }); allocs > 0 || line.KeyLimit != "d.user" {
			t.Errorf("%v allocations for %+v", allocs, line)
		}
	})
}
