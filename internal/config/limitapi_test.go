package config

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

const withoutAnyLimit = "cluster: {name: c, single: true}\nnode: {name: a}\nnodes: [{name: a}]\ngossip: {listen: '127.0.0.1:7946'}\n"

func TestTheLimitAPINeedsItsOwnPortAndToken(t *testing.T) {
	t.Chdir(t.TempDir())
	for file, letter := range map[string]string{"admin": "k3v9", "read": "p7q2", "own": "z5m8", "admin-copy": "k3v9", "read-copy": "p7q2"} {
		os.WriteFile(file, []byte(letter+"Jd81hQw0Lc6TnR4y"), 0o600)
	}
	for section, want := range map[string]string{
		"{}":                           "<nil>",
		"{listen: 'unix:/run/a.sock'}": "<nil>",
		"{listen: '0.0.0.0:7900', token_file: own}": "<nil>",
		"{listen: '0.0.0.0:7900'}":                  "without a token",
		"{listen: '127.0.0.1:7947'}":                "the address of admin.listen",
		"{token_file: ./admin}":                     "a token file of the admin interface",
		"{token_file: admin-copy}":                  "a token of the admin interface",
		"{token_file: read-copy}":                   "a token of the admin interface",
		"{token_file: none}":                        "cannot be read",
		"{tls: {cert_file: own}}":                   "limit_api.tls.key_file",
	} {
		c, err := Parse("a", []byte(withoutAnyLimit+"admin: {token_file: admin, read_token_file: read}\nlimit_api: "+section))
		if err == nil {
			_, err = c.Secrets()
		}
		if !strings.Contains(fmt.Sprint(err), want) || err == nil && len(c.Warnings()) > 0 {
			t.Errorf("%s: got %v, want %s and no warning", section, err, want)
		}
	}
}

func TestStatedAmountsHaveNoUnit(t *testing.T) {
	for texts, want := range map[string]string{
		"20/day,5/86400s,3/min": "3/min and 5/24h and 20/day <nil>",
		"5 tokens/min":          "without a unit",
		"5/1500ms":              "whole seconds",
		"5/min,9/60s":           "the same period",
	} {
		if got := fmt.Sprint(ParseStatedAmounts(strings.Split(texts, ","))); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", texts, got, want)
		}
	}
}
