//go:build sdks

package sdks

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/provider"
)

var roomy = provider.Limits{Requests: 5000, Tokens: 2_000_000}

// At these prices, a call with 900 input and 100 output tokens costs one cent.
const teamLimits = `prices: {models: {model-a: {input: 10, output: 10}}}
key_limits:
  - {name: spend, per: {tenant: true}, limit: $100/366d, keys: {support: $0.02/366d}}
`

// addDeployment gives the listener a second backend.
func (g *gateway) addDeployment(first, second *account) {
	g.edit(scaffold.SharedFile, func(file string) string {
		backend := regexp.MustCompile(`\{url: .*\}\}`).FindString(file)
		return strings.Replace(file, backend, backend+", "+strings.Replace(backend, first.url, second.url, 1), 1)
	})
}

func TestNoCallFailsWhileOneDeploymentServesAndAnOutageCostsNothing(t *testing.T) {
	eachSDK(t, func(t *testing.T, sdk string) {
		a, b := newAccount(t, roomy), newAccount(t, roomy)
		g := newGateway(t, sdk, a.url, roomy)
		g.addDeployment(a, b)
		budget, perCall := "tokens", int64(1000)
		if sdk == "anthropic" { // subak init gives its output another budget
			budget, perCall = "input", 900
		}
		g.add(teamLimits + "  - {name: volume, per: {tenant: true}, limit: 10M tokens/366d, cost_of: " + budget + "}\n")
		g.start()
		calls := traffic{team: "search", nodes: allNodes, count: 30, prompt: 900, output: 100, every: 50 * time.Millisecond}
		expectAllServed := func(phase string) {
			got := g.run(calls)[0]
			g.expect(got.failed == 0, "%s: %v", phase, got)
			g.figure(got.retried == 0, got.fewRetried(), "%s: %d calls needed a retry of the SDK", phase, got.retried)
		}
		a.SetState(provider.Spent)
		expectAllServed("one is spent")
		a.SetState(provider.Up)
		g.await("each node to find that the key works again", func() bool {
			expectAllServed("it has credit again")
			return !slices.ContainsFunc(g.admins, func(admin string) bool {
				return strings.Contains(get(admin+"/v1/status", "").text, "out of credit")
			})
		})
		b.SetState(provider.Down)
		expectAllServed("the other is down")
		if a.Totals().Refused == 0 || b.Totals().Failed == 0 {
			t.Errorf("no call has met a fault: %+v, %+v", a.Totals(), b.Totals())
		}

		a.SetState(provider.Down)
		if got := g.run(calls)[0]; got.failed != got.calls {
			t.Errorf("in an outage, %v", got)
		}
		served := a.Totals().Served + b.Totals().Served
		want := map[string]string{"spend": fmt.Sprintf("%d.%02d", served/100, served%100), "volume": fmt.Sprint(perCall * served)}
		g.await(fmt.Sprintf("the team to have paid %v, for what was served", want), func() bool { return maps.Equal(g.used(1, "search"), want) })
	})
}

func TestASpentAllowanceFailsAtOnceWithItsName(t *testing.T) {
	eachSDK(t, func(t *testing.T, sdk string) {
		g := newGateway(t, sdk, newAccount(t, roomy).url, roomy).withPlainRefusals()
		g.add("    wait: 2m\n" + teamLimits)
		g.edit(scaffold.SharedFile, func(file string) string {
			return strings.Replace(file, "{fair: true}", "{fair: true, named: [{name: batch, allowances: [2/month]}]}", 1)
		})
		g.start()
		for team, name := range map[string]*regexp.Regexp{"support": regexp.MustCompile(`\$0\.02/.*spend`), "batch": regexp.MustCompile(`2/month.*calls.*renews`)} {
			var got outcome
			g.await("the refusal of team "+team, func() bool {
				got = g.one(team, 0)
				return got.failed > 0 && name.MatchString(got.failure.Message)
			})
			if got.failure.Kind != "RateLimitError" {
				t.Errorf("%s: %v", team, got)
			}
			g.expect(got.retried == 0, "%s: %v", team, got)
			g.figure(got.slowest <= time.Second, got.slowest <= 2*time.Second, "%s: the refusal took %v; at most 1s", team, got.slowest)
		}
		g.await("another team to be served", func() bool { return g.one("search", 0).failed == 0 })
	})
}

func TestARevokedKeyStopsWorkingAtEveryNodeWithoutARestart(t *testing.T) {
	t.Parallel()
	eachSDK(t, func(t *testing.T, sdk string) {
		g := newGateway(t, sdk, newAccount(t, roomy).url, roomy).start()
		everywhere := func(what, team string, status int) {
			t.Helper()
			for _, listener := range g.listeners {
				g.await(what, func() bool { return get(listener+"/subak/limits", g.keys[team]).status == status })
			}
		}
		alarm := func() bool { return strings.Contains(get(g.admins[0]+"/v1/status", "").text, `"team-keys"`) }
		g.await("a first call", func() bool { return g.one("search", 0).failed == 0 })

		// The file has a byte order mark and CRLF line endings, as Notepad saves it.
		good := "\ufeffsupport " + g.keys["support"] + "\r\n"
		g.edit(scaffold.TeamFile, func(string) string { return good })
		everywhere("the revocation", "search", http.StatusUnauthorized)
		if got := g.one("search", 1); got.failure.Kind != "AuthenticationError" || !strings.Contains(got.failure.Message, "revoked") || got.retried > 0 {
			t.Errorf("with a revoked key, %v", got)
		}

		g.edit(scaffold.TeamFile, func(string) string { return good + "search: " + g.keys["search"] + "\r\n" })
		g.await("the alarm about a wrong line", alarm)
		everywhere("the keys of the other lines", "support", http.StatusOK)

		g.edit(scaffold.TeamFile, func(string) string { return "" })
		everywhere("an empty file to revoke all", "support", http.StatusUnauthorized)
		g.await("the end of the alarm", func() bool { return !alarm() })
	})
}
