//go:build slow && !race

package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/config"
)

func TestAuditExitsByTheHighestGain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "subak.yaml")
	if err := os.WriteFile(file, []byte(strings.Replace(config.ShortExample(), "500/s, tenants: {fair: true}", "100/s", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	got := subak(t, nil, "audit", "--policy", file)
	if got.code != exitBroken || !strings.Contains(got.out, "tenants.fair: true (gain then") || !strings.HasSuffix(got.out, "Failed: 1 gain is above 1.1.\n") {
		t.Errorf("got %+v", got)
	}
	got = subak(t, nil, "audit", "--policy", file, "--max-gain", "5", "--seed", "7", "--json")
	var r auditResult
	if err := json.Unmarshal([]byte(got.out), &r); err != nil || got.code != exitOK || r.Seed != 7 || len(r.Classes) != 1 || len(r.Baselines) == 0 || len(r.Surveys) == 0 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestAuditRefusesBadInput(t *testing.T) {
	for command, code := range map[string]int{
		"audit":                           exitUsage,
		"audit --policy x --max-gain 0.1": exitUsage,
		"audit --policy x --max-gain NaN": exitUsage,
		"audit --policy /nonexistent":     exitBroken,
	} {
		if got := subak(t, nil, strings.Fields(command)...); got.code != code || got.out != "" || !strings.Contains(got.err, "fix:") {
			t.Errorf("%s: got %+v", command, got)
		}
	}
}
