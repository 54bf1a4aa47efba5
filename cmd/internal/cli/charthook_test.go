package cli

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestChartHookCheckReportsAMissingReadToken(t *testing.T) {
	config := file(t, "cluster: {name: c, single: true}\nnodes: [{name: a}]\nbudgets: [{name: b, limit: 1/s}]\n"+
		"admin: {token_file: "+file(t, "0123456789abcdef")+"}")
	check := func(readToken string) result {
		return subak(t, []string{"SUBAK_NODE=the-job", "SUBAK_ADMIN_READ_TOKEN_FILE=" + readToken}, "chart-hook", "check", config)
	}
	if got := check(filepath.Join(t.TempDir(), "missing")); got.code == 0 || !strings.Contains(got.err, "read-token") {
		t.Errorf("without the entry: got %+v", got)
	}
	if got := check(file(t, "a-token-that-only-reads")); got.code != 0 {
		t.Errorf("with the entry: got %+v", got)
	}
}
