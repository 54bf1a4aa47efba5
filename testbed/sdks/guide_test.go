//go:build sdks

package sdks

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/testbed/fleet"
)

// startWithBothProviders runs the guide's file for two providers, and returns the URL of each one's listener.
func startWithBothProviders(t *testing.T, accounts map[string]*account) (*gateway, map[string]string) {
	guide, err := os.ReadFile("../../docs/guides/tokens.md")
	if err != nil {
		t.Fatal(err)
	}
	free := []string{fleet.FreeAddress(t), fleet.FreeAddress(t), fleet.FreeAddress(t)}
	file := strings.NewReplacer(
		"127.0.0.1:7946", free[0], "127.0.0.1:8080", free[1], "127.0.0.1:8081", free[2],
		"https://api.openai.com", accounts["openai"].url, "https://api.anthropic.com", accounts["anthropic"].url,
	).Replace(regexp.MustCompile("# both.yaml\n[^`]*").FindString(string(guide)))
	g := newGatewayOf(t, 1, "openai", accounts["openai"].url, openAILimits)
	g.edit(scaffold.SharedFile, func(string) string { return file })
	g.machine.Env = append(g.machine.Env, "ANTHROPIC_API_KEY="+accounts["anthropic"].Key)
	return g.start(), map[string]string{"openai": "http://" + free[1], "anthropic": "http://" + free[2]}
}

func TestTheGuidesFileServesBothProvidersEachWithinItsLimits(t *testing.T) {
	t.Parallel()
	accounts := map[string]*account{"openai": newCachingAccount(t, openAILimits), "anthropic": newCachingAccount(t, anthropicLimits)}
	accounts["anthropic"].Key = newSecret()
	g, listeners := startWithBothProviders(t, accounts)
	for sdk, a := range accounts {
		g.sdk = sdk
		c := g.newCaller([]string{listeners[sdk]}, g.keys["search"])
		c.do(t.Context(), newSession(sdk, 20_000).turn())
		if got := a.Totals(); c.counted().served != 1 || got.Served != 1 || got.Unauthorized > 0 {
			t.Errorf("%s: %v, and the provider has seen %+v", sdk, c.counted(), got)
		}
	}
	large := encode(object{"model": "model-a", "max_tokens": 10, "messages": list{user(strings.Repeat(provider.Word, 600_000))}})
	if r := do(http.MethodPost, listeners["openai"]+"/v1/chat/completions", g.keys["search"], large); r.status != http.StatusOK {
		t.Errorf("a prompt within OpenAI's limit gets %s", r.text)
	}
	r := do(http.MethodPost, listeners["anthropic"]+"/v1/messages", g.keys["search"], large)
	if r.status == http.StatusOK || !strings.Contains(r.text, "anthropic-input") {
		t.Errorf("a prompt over Anthropic's limit gets %s", r.text)
	}
}
