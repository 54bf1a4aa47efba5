package config

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestANodeOfTheCommandAlwaysHasADataDirectory(t *testing.T) {
	for name, tc := range map[string]struct {
		field, env, want  string // a relative want is beside the file
		program, vanishes bool
	}{
		"beside the file": {want: "subak-data-ams", vanishes: true},
		"systemd's":       {env: "STATE_DIRECTORY=/var/lib/subak", want: "/var/lib/subak", vanishes: true},
		"configured":      {field: ", data_dir: /data", env: "STATE_DIRECTORY=/var/lib/subak", want: "/data"},
		"none":            {field: `, data_dir: ""`},
		"a Go program":    {program: true},
	} {
		var flags *pflag.FlagSet
		if !tc.program {
			flags = pflag.NewFlagSet("run", pflag.ContinueOnError)
			AddFlags(flags)
		}
		file := write(t, strings.Replace(small, "name: edge", "name: edge"+tc.field, 1))
		c, err := Load([]string{file}, strings.Fields(tc.env), flags)
		if err != nil {
			t.Fatal(err)
		}
		if tc.want != "" && !filepath.IsAbs(tc.want) {
			tc.want = filepath.Join(filepath.Dir(file), tc.want)
		}
		if c.Cluster.DataDir != tc.want || c.DataDirMayVanish() != tc.vanishes {
			t.Errorf("%s: got %q, which may vanish: %v", name, c.Cluster.DataDir, c.DataDirMayVanish())
		}
	}
}
