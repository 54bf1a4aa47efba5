package config

import (
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// NodeList is the value of nodes: a list, or the word auto.
type NodeList []Node

// anyNode is the placeholder entry that stands for "nodes: auto", so that budgets can be validated.
const anyNode = "(auto)"

// Auto reports whether membership is automatic ("nodes: auto").
func (l NodeList) Auto() bool { return len(l) == 1 && l[0].Name == anyNode }

// SetWord implements [yamlfile.WordOrList].
func (l *NodeList) SetWord(word string) bool {
	auto := strings.EqualFold(word, "auto")
	if auto {
		*l = NodeList{{Name: anyNode, Weight: 1}}
	}
	return auto
}

var _ yamlfile.WordOrList = (*NodeList)(nil)

// MarshalYAML writes the form that was read.
func (l NodeList) MarshalYAML() (any, error) {
	if l.Auto() {
		return "auto", nil
	}
	return []Node(l), nil
}

// Membership configures how nodes join and leave. With "nodes: auto", the first three settings are
// cluster-wide and are changed like budgets. With a list of nodes, only without_majority and
// remove_after apply.
type Membership struct {
	// MaxNodes limits the number of members; further nodes wait without capacity. 2 to 1000.
	// Default 100.
	MaxNodes int `yaml:"max_nodes" default:"100" flag:"-"`
	// JoinsPerSecond limits how fast nodes are added. 1 to 16. Default 8.
	JoinsPerSecond int `yaml:"joins_per_second" default:"8" flag:"-"`
	// RemoveAfter is how long a node may be cut off from the majority before it stops admitting
	// requests and is removed. With a list of nodes, it is the delay before without_majority
	// applies. 3 gossip terms to 1h, or 0s to remove nodes only by subak forget. Default 10s.
	RemoveAfter time.Duration `yaml:"remove_after" default:"10s" flag:"-"`
	// Founder names the one node that may start a new cluster with --bootstrap. Default empty.
	Founder string `yaml:"founder" flag:"founder"`
	// WaitForSuccessor is how long the last member delays stopping, so that a new node can inherit
	// the cluster. Default 0s.
	WaitForSuccessor time.Duration `yaml:"wait_for_successor" default:"0s"`
	// WithoutMajority selects what nodes do after losing their majority: wait for an operator
	// (refuse), continue and risk exceeding limits (regroup), or ask Kubernetes first (witness).
	// Set it identically everywhere; changes need a restart. Default refuse.
	WithoutMajority WithoutMajority `yaml:"without_majority" default:"refuse"`
}

// WithoutMajority is membership.without_majority.
type WithoutMajority string

const (
	// Refuse waits for an operator. The limit always holds.
	Refuse WithoutMajority = "refuse"
	// Regroup lets the nodes that can reach each other continue. Each side of a partition may then
	// use the entire limit.
	Regroup WithoutMajority = "regroup"
	// Witness lets the nodes continue once Kubernetes confirms that no other pod is running. The
	// limit always holds.
	Witness WithoutMajority = "witness"
)

// Choices implements [yamlfile.Chooser].
func (WithoutMajority) Choices() []string {
	return []string{string(Refuse), string(Regroup), string(Witness)}
}

// Recovers reports whether the nodes recover from a lost majority without an operator.
func (w WithoutMajority) Recovers() bool { return w == Regroup || w == Witness }
