package config

import (
	"reflect"
	"slices"
	"strings"
)

// NeedRestart names the settings in which next differs from c and that a running
// node does not take up.
func (c *Config) NeedRestart(next *Config) (paths []string) {
	was, is := reflect.ValueOf(c).Elem(), reflect.ValueOf(next).Elem()
	for _, s := range settings() {
		// A reload sets the level, and the state means nothing after the start.
		if s.path == "log.level" || s.path == "cluster.state" {
			continue
		}
		if s.path == "node.key_table" || s.path == "node.key_wait" { // the counter takes these up
			continue
		}
		if s.path == "node.drain" || strings.HasPrefix(s.path, "access_log.") { // the doors take these up
			continue
		}
		if slices.Contains([]string{"gossip.keys", "gossip.key_file", "admin.token_file", "admin.read_token_file"}, s.path) {
			continue // a reload reads the secrets again
		}
		a, b := was.FieldByIndex(s.index), is.FieldByIndex(s.index)
		if bothEmpty := s.list && a.Len()+b.Len() == 0; !bothEmpty && !reflect.DeepEqual(a.Interface(), b.Interface()) {
			paths = append(paths, s.path)
		}
	}
	// With a list it is a setting of the process; with nodes: auto it is in the epoch.
	if !next.Nodes.Auto() && next.Membership.WithoutMajority.Recovers() && c.Membership.RemoveAfter != next.Membership.RemoveAfter {
		paths = append(paths, "membership.remove_after")
	}
	return paths
}
