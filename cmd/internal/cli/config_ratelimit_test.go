package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func TestConfigCheckReadsTheFilesOfRatelimit(t *testing.T) {
	t.Chdir(t.TempDir())
	withDir := func(dir string) string {
		return "node: {name: a}\nnodes: [{name: a}]\ncluster: {name: c, single: true}\nenvoy: [{name: e, listen: '127.0.0.1:8081', ratelimit: {dir: " + dir + "}}]\n"
	}
	for name, text := range map[string]string{
		"good/shop.yaml": "domain: shop\ndescriptors:\n- key: user\n  rate_limit: {unit: hour, requests_per_unit: 9, shadow_mode: true}\n",
		"twice/a.yaml":   "domain: shop\n",
		"twice/b.yaml":   "\ndomain: shop\n",
		"good.yaml":      withDir("good"),
		"twice.yaml":     withDir("twice"),
		"far.yaml":       withDir("elsewhere"),
		"map.yaml":       "apiVersion: v1\nkind: ConfigMap\ndata:\n  shop.yaml: |\n    domain: shop\n",
		"stray/README":   "Our limits.\n",
		"paid.yaml":      strings.Replace(withDir("good"), "}}]", "}, domains: [{name: shop, budget: api}]}]\nbudgets: [{name: api, limit: 5/s}]", 1),
	} {
		if dir, _, ok := strings.Cut(name, "/"); ok {
			os.Mkdir(dir, 0o700)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"good", exitOK, "9/hour"},
		{"good/shop.yaml", exitOK, "warning: good/shop.yaml:4: shadow_mode has no effect"},
		{"twice", exitBroken, `twice/b.yaml:2: domain "shop" is also in twice/a.yaml:1`},
		{"twice/a.yaml twice/b.yaml", exitBroken, "twice/b.yaml:2: "},
		{"twice --merge-domains", exitOK, "rate limit domain shop: 0 limits"},
		{"good.yaml", exitOK, "rate limit domain shop: 1 limit\n"},
		{"twice.yaml", exitBroken, "twice/b.yaml:2: "},
		{"far.yaml", exitOK, "elsewhere does not exist on this machine"},
		{"twice", exitBroken, "--merge-domains"},
		{"map.yaml", exitBroken, "map.yaml:1: this is a Kubernetes manifest"},
		{"stray", exitBroken, "move this file out of the directory"},
		{"paid.yaml", exitOK, `domain "shop", if no rule matches: class default of budget api`},
	} {
		if got := subak(t, nil, strings.Fields("config check "+c.args)...); got.code != c.code || !strings.Contains(got.out, c.want) {
			t.Errorf("%s: got %+v, want code %d and %q", c.args, got, c.code, c.want)
		}
	}
	var said checkResult
	out := subak(t, nil, "config", "check", "--json", "twice").out
	if json.Unmarshal([]byte(out), &said) != nil || len(said.Faults) != 1 || said.Faults[0].File != "twice/b.yaml" || said.Faults[0].Line != 2 {
		t.Errorf("got %s", out)
	}
}
