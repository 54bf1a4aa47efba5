package cli

import (
	"strings"
	"testing"
)

func TestInitDoesNotMisreadTeamsOrMoney(t *testing.T) {
	for _, tc := range []struct {
		flag, value string
		code        int
		want        string
	}{
		{"--teams", "Data Science,Support", exitUsage, "Data-Science"},
		{"--teams", "Data Science", exitOK, "2 teams"},
		{"--teams", "search, support,", exitOK, ""},
		{"--tokens", "$500/month", exitUsage, "only key_limits count"},
		{"--limit", "$500/m", exitUsage, "only key_limits count"},
		{"--listen", "0.0.0.0:8080", exitUsage, "together with tls"},
		{"--listen", ":8085", exitOK, ""},
		{"--tokens", "200k/m", exitOK, "m means a minute"},
	} {
		t.Chdir(t.TempDir())
		got := subak(t, nil, "init", "--job", "gateway", "--nodes", machines, tc.flag, tc.value)
		if got.code != tc.code || !strings.Contains(got.err, tc.want) || strings.Contains(got.err, "set_headers") {
			t.Errorf("%s %q: got %+v", tc.flag, tc.value, got)
		}
	}
}

func TestKeySetWarnsOfASuspiciousAmount(t *testing.T) {
	for amount, want := range map[string]string{"500USD/m": "m means a minute", "20000/m": "m means a minute", "$1.500/month": "decimal point", "1.000/s": "decimal point"} {
		// The warning is printed before the node is contacted, so the test needs no node.
		if got := subak(t, nil, "key", "set", "spend", "search", amount, "--admin", "unix:"+t.TempDir()+"/none"); !strings.Contains(got.err, want) {
			t.Errorf("%s: got %+v", amount, got)
		}
	}
}
