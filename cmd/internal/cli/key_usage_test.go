package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestKeyUsagePrintsEveryKeyInOrderAndFailsIfAnyIsIncomplete(t *testing.T) {
	t.Parallel()
	n := launch(t, `cluster: {name: billing, single: true}
gossip: {listen: "127.0.0.1:0"}
nodes: [{name: ams}]
key_limits:
  - {name: plans, per: {header: X-Key}, limit: 2/month, keys: {staff: unlimited}}
  - {name: hourly, per: {header: X-Key}, limit: 9/hour}
listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true}}]
`)
	n.await(func() string { return n.pipe("k", "key", "usage", "plans", "-") }, "^exit 0")
	for range 3 {
		n.call("=1+1")
	}
	n.call("acme")
	var many strings.Builder
	for i := range 6000 { // more than one request takes
		fmt.Fprintln(&many, i)
	}
	for _, c := range []struct{ args, keys, want string }{
		{"plans -", "ACME\n" + many.String() + "acme\n=1+1", `^exit 0\nkey,month,used.*\n5999,[\d-]+,0,[^\n]*\nacme,[^\n]*\n'=1\+1,[\d-]+,2,requests,2,fp:\w+,,\n$`},
		{"plans -", "=1+1\n" + many.String(), `^exit 0.*\n5999,[^\n]*check this key's spelling.*\n1 of the month's 3 requests belong to no listed key\n$`},
		{"plans -", "ACME", `^exit 1.*\nACME,[\d-]+,,requests,0,[^\n]*differs only in case.*3 of the month's 3 requests`},
		{"plans -", "staff", `^exit 0.*no monthly amount`},
		{"plans - --month last", "k", `^exit 1.*\nk,[\d-]+,,requests,0,[^\n]*lower bound[^\n]*,[\d-]+T00:00:00Z/[\d-]+T00:00:00Z\n.*1 of 1 keys may be incomplete: .*missing times: .*invoice the lower bound at_least`},
		{"plans - --month 1999-01", "k", `^exit 5.*only this month and the last`},
		{"hourly -", "k", `^exit 5.*does not count months`},
		{"plans -", "a;b", `^exit 2.*--column`},
		{"plans sk-secret", "", `^exit 2.*list of keys: no such file`},
	} {
		if got := n.pipe(c.keys, strings.Fields("key usage "+c.args)...); !regexp.MustCompile("(?s)" + c.want).MatchString(got) {
			t.Errorf("%s: got %s, want %s", c.args, got[max(0, len(got)-600):], c.want)
		}
	}
}
