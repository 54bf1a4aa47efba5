package config

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Digest identifies the values that the files give to the cluster-wide fields. Clusters store it, so the same files
// must always have the same digest, even if a default changes. It is 0 unless the configuration was validated.
func (c *Config) Digest() uint32 { return c.digest }

// isDigested reports whether a field is cluster-wide, and can be set only in a file.
func isDigested(path string) bool {
	if strings.HasPrefix(path, "key_limits[") && strings.HasSuffix(path, "].keys_file") { // each node reads its own
		return false
	}
	section, _, _ := strings.Cut(path, "[")
	return slices.Contains([]string{
		"nodes", "budgets", "key_limits", "cluster.time_zone", "cluster.first_day",
		"membership.max_nodes", "membership.joins_per_second", "membership.remove_after",
	}, section)
}

// StoredDocument is like Document, but as a cluster's history may have it: a budget that mentions no takeover has none.
func (c *Config) StoredDocument() *epoch.Document {
	return c.Document().WithZeroTakeoverExcept(c.noTakeover)
}
