package config

import (
	"path/filepath"
	"slices"
	"strings"
)

// defaultDataDirPrefix begins the name of a node's data directory beside its configuration file.
const defaultDataDirPrefix = "subak-data-"

// defaultDataDir returns the data directory of a node of the subak command whose configuration mentions none.
func defaultDataDir(node string, files, env []string) string {
	for _, pair := range slices.Backward(env) {
		if dirs, ok := strings.CutPrefix(pair, "STATE_DIRECTORY="); ok && dirs != "" { // set by systemd
			return filepath.SplitList(dirs)[0]
		}
	}
	if len(files) == 0 {
		return defaultDataDirPrefix + node
	}
	return besideFile(files[0], defaultDataDirPrefix+node)
}

// DataDirMayVanish reports whether a stopping node must assume that its files end with it. Nobody has chosen a default
// directory, so it may be inside a container.
func (c *Config) DataDirMayVanish() bool { return c.defaultDataDir || c.Usage.HandOver }

// HasDataDir reports whether a node with this configuration has a data directory, whatever its name.
func (c *Config) HasDataDir() bool { return c.defaultDataDir || c.Cluster.DataDir != "" }
