package config

import (
	"reflect"
	"slices"
	"strings"
)

// NeedRestart returns the paths of the settings that differ in next and take effect only after a
// restart.
func (c *Config) NeedRestart(next *Config) (paths []string) {
	was, is := reflect.ValueOf(c).Elem(), reflect.ValueOf(next).Elem()
	for _, s := range settings() {
		// A reload applies log.level and gossip.seeds, and cluster.state matters only at startup.
		if s.path == "log.level" || s.path == "gossip.seeds" || s.path == "cluster.state" {
			continue
		}
		if s.path == "node.key_table" || s.path == "node.key_wait" { // the key counter reloads these
			continue
		}
		if s.path == "node.drain" || strings.HasPrefix(s.path, "access_log.") { // the frontends reload these
			continue
		}
		if slices.Contains([]string{"gossip.keys", "gossip.key_file", "admin.token_file", "admin.read_token_file", "admin.keys_token_file"}, s.path) {
			continue // a reload reads the secrets again
		}
		a, b := was.FieldByIndex(s.index), is.FieldByIndex(s.index)
		if bothEmpty := s.list && a.Len()+b.Len() == 0; !bothEmpty && !reflect.DeepEqual(a.Interface(), b.Interface()) {
			paths = append(paths, s.path)
		}
	}
	// With a list of nodes, remove_after is read at startup. With "nodes: auto" it is part of the
	// config epoch.
	if !next.Nodes.Auto() && next.Membership.WithoutMajority.Recovers() && c.Membership.RemoveAfter != next.Membership.RemoveAfter {
		paths = append(paths, "membership.remove_after")
	}
	return paths
}
