package config

import (
	"slices"
	"strings"
)

// beyondReplicas reports whether name is an unlisted pod of the same StatefulSet as the listed
// nodes. The fix is then to raise replicas, not to use a similar name.
func beyondReplicas(name string, nodes []Node) bool {
	prefix := strings.TrimRight(name, "0123456789")
	return len(nodes) > 0 && prefix != name && strings.HasSuffix(prefix, "-") && nodes[0].Name == prefix+"0" &&
		!slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name })
}
