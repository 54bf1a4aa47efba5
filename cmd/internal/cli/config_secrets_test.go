package cli

import (
	"os"
	"strings"
	"testing"
)

func TestConfigCheckRefusesATokenFileThatWouldStopTheNode(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"subak.yaml":  "node: {name: a}\nnodes: [{name: a}]\ncluster: {name: c, single: true}\nbudgets: [{name: api, limit: 5/s}]\nadmin: {token_file: admin.token}\n",
		"admin.token": "put your token here\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := subak(t, nil, "config", "check", "subak.yaml"); got.code != exitBroken || !strings.Contains(got.out, "admin.token:1") {
		t.Errorf("got %+v", got)
	}
}
