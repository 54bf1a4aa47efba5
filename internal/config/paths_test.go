package config

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRelativePathsStartWhereTheSecretsAre(t *testing.T) {
	const text = `
cluster: {name: shop, single: true, data_dir: data}
node: {name: a}
nodes: [{name: a}]
admin: {token_file: admin.token}
access_log: {requests: all, file: /var/log/subak/access.log}
budgets: [{name: api, limit: 5/s}]
`
	for name, tc := range map[string]struct {
		tokenHere, tokenBeside bool
		env                    []string
		besideFile             bool // the data directory is beside the file
	}{
		"beside the file":          {tokenBeside: true, besideFile: true},
		"in the working directory": {tokenHere: true},
		"in both":                  {tokenHere: true, tokenBeside: true},
		"nowhere":                  {},
		"a path from a variable":   {tokenBeside: true, env: []string{"SUBAK_CLUSTER_DATA_DIR=data"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			dir := t.TempDir()
			file, beside := filepath.Join(dir, "subak.yaml"), filepath.Join(dir, "admin.token")
			for path, wanted := range map[string]bool{file: true, beside: tc.tokenBeside, "admin.token": tc.tokenHere} {
				if !wanted {
					continue
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			wantData, wantToken := "data", "admin.token"
			if tc.besideFile {
				wantData = filepath.Join(dir, "data")
			}
			if tc.tokenBeside && !tc.tokenHere {
				wantToken = beside
			}
			c, err := Load([]string{file}, tc.env, nil)
			if err != nil {
				t.Fatal(err)
			}
			if c.Cluster.DataDir != wantData || c.Admin.TokenFile != wantToken || c.AccessLog.File != "/var/log/subak/access.log" {
				t.Errorf("got %s, %s and %s, want %s and %s", c.Cluster.DataDir, c.Admin.TokenFile, c.AccessLog.File, wantData, wantToken)
			}
			if admin, err := LoadAdmin([]string{file}, tc.env); err != nil || admin.TokenFile != wantToken {
				t.Errorf("commands read %s, want %s: %v", admin.TokenFile, wantToken, err)
			}
		})
	}
}
