package api

// Membership describes a roster that the members change themselves.
type Membership struct {
	Nodes    int `json:"nodes"`
	MaxNodes int `json:"max_nodes"`
	// RemoveAfter is how long a node may be silent; 0 if only an operator removes nodes.
	RemoveAfter float64  `json:"remove_after_seconds"`
	Joining     []string `json:"joining,omitempty"`
	Leaving     []string `json:"leaving,omitempty"`
	// Majority says that this node hears enough members for the roster to change.
	Majority bool `json:"majority"`
	// NeedForget names dead members that block the roster until an operator removes them.
	NeedForget []string `json:"need_forget,omitempty"`
	// Fenced says that this node admits nothing, because it may have been removed.
	Fenced      bool `json:"fenced"`
	FencedTotal int  `json:"fenced_total"`
	// Words say all of the above. Every view shows them unchanged.
	Words []string `json:"words"`
}
