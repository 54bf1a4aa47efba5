package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
)

func TestSecretsThatEveryUserCanReadOrChangeAreFound(t *testing.T) {
	const key = "sk-7Q2M4XW9RT5B8NC3"
	dir := t.TempDir()
	files := map[string]string{
		"teams.txt": "search " + key, "digests.txt": "search sha256:" + strings.Repeat("ab", 32), "provider.key": key, "admin.token": key, "gossip.keys": testKey,
		"limit.txt": "5/s", "subak.yaml": strings.ReplaceAll(`
cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
gossip: {key_file: DIR/gossip.keys}
admin: {token_file: DIR/admin.token}
budgets: [{name: calls, limit: "${file:DIR/limit.txt}"}]
`, "DIR", dir),
	}
	files["inline.yaml"] = strings.ReplaceAll(`listeners:
  - {name: a, listen: 127.0.0.1:1, budget: calls, auth: {key_file: DIR/teams.txt}, backends: [{url: "https://a.example", set_headers: {x-api-key: "${file:DIR/provider.key}"}}]}
  - {name: b, listen: 127.0.0.1:2, budget: calls, auth: {key_file: DIR/digests.txt}, backends: [{url: "https://a.example", set_headers: {x-api-key: `+key+`}}]}
`, "DIR", dir)
	for _, tc := range []struct {
		mode  os.FileMode
		named string
	}{
		{0o644, "teams.txt provider.key admin.token gossip.keys inline.yaml"},
		{0o602, "teams.txt digests.txt provider.key admin.token gossip.keys inline.yaml"},
		{0o640, ""},
	} {
		for name, text := range files {
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil || os.Chmod(path, tc.mode) != nil {
				t.Fatal("cannot write", path, err)
			}
		}
		cfg, err := config.Load([]string{filepath.Join(dir, "subak.yaml"), filepath.Join(dir, "inline.yaml")}, []string{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		x := &examination{cfg: cfg}
		x.checkSecrets()
		for name := range files {
			if got := fmt.Sprint(x.checks); strings.Contains(got, name) != strings.Contains(tc.named, name) || strings.Contains(got, key) || strings.Contains(got, string(Fail)) {
				t.Errorf("%s with mode %o: %s", name, tc.mode, got)
			}
		}
	}
}
