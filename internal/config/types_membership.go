package config

import (
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// NodeList is the value of nodes: a list, or the word auto.
type NodeList []Node

// anyNode is the only entry of an automatic roster, so that budgets can be checked.
const anyNode = "(auto)"

// Auto reports whether the members change the roster themselves.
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

// Membership says how nodes come and go. With "nodes: auto" the first three settings are the
// same in the whole cluster, and change as budgets do. A list of nodes has only
// without_majority and remove_after.
type Membership struct {
	// MaxNodes bounds the roster; further nodes wait without a share. Range 2 to 1000.
	// Default 100.
	MaxNodes int `yaml:"max_nodes" default:"100" flag:"-"`
	// JoinsPerSecond bounds how fast the roster grows. Range 1 to 16. Default 8.
	JoinsPerSecond int `yaml:"joins_per_second" default:"8" flag:"-"`
	// RemoveAfter is how long a node may be cut off from most members. It then stops
	// admitting requests, and they remove it. From 3 terms to 1h, or 0s to leave crashed
	// nodes to subak forget. With a list of nodes it is how long a majority may be missing
	// before without_majority applies. Default 10s.
	RemoveAfter time.Duration `yaml:"remove_after" default:"10s" flag:"-"`
	// Founder is the one node that may start a new cluster, if it also has --bootstrap.
	// Default empty.
	Founder string `yaml:"founder" flag:"founder"`
	// WaitForSuccessor is how long the last member delays its stop, so that a new node can
	// continue the cluster. Default 0s.
	WaitForSuccessor time.Duration `yaml:"wait_for_successor" default:"0s"`
	// WithoutMajority says what happens when no majority of the nodes works. Give all nodes
	// the same; a change needs a restart. Default refuse.
	WithoutMajority WithoutMajority `yaml:"without_majority" default:"refuse"`
}

// WithoutMajority is membership.without_majority.
type WithoutMajority string

const (
	// Refuse waits for an operator. The limit always holds.
	Refuse WithoutMajority = "refuse"
	// Regroup lets the nodes that hear each other go on. Groups that are cut off from each
	// other may each use the whole limit.
	Regroup WithoutMajority = "regroup"
	// Witness lets them go on once Kubernetes says that no other pod runs. The limit always holds.
	Witness WithoutMajority = "witness"
)

// Choices implements [yamlfile.Chooser].
func (WithoutMajority) Choices() []string {
	return []string{string(Refuse), string(Regroup), string(Witness)}
}

// Recovers reports whether the nodes find a way back without an operator.
func (w WithoutMajority) Recovers() bool { return w == Regroup || w == Witness }
