package api

import (
	"context"
	"net/url"
)

// MatchesPath is the route of [Matches].
const MatchesPath = "/v1/matches"

// Matches says how many of the cluster's recent requests each key limit and each rule has matched, whether
// they were admitted or not. Above 1,600 requests a second for one rule at one node, the figure is
// estimated from a sample.
type Matches struct {
	// Seconds is the period of the figures. They begin anew at a node that restarts, and for a limit or
	// rule whose conditions change.
	Seconds int `json:"seconds"`
	// Nodes is how many nodes the figures include. Missing are those that did not respond.
	Nodes   int  `json:"nodes"`
	Missing Some `json:"missing,omitzero"`
	// Title describes Seconds and Nodes, and Notes say what the figures lack.
	Title string   `json:"title"`
	Notes []string `json:"notes,omitempty"`
	// Rows is one page: the key limits by name, and then the rules of each frontend in their order.
	Rows []MatchRow `json:"rows"`
	// More is a lower bound on the number of rows after this page. Next is the parameter after that gets them.
	More int    `json:"more,omitempty"`
	Next string `json:"next,omitempty"`
}

// MatchRow is a key limit or a rule. Nodes that have different rules in one place each get a row.
type MatchRow struct {
	// Kind is key-limit, listener, envoy or ratelimit, and Name is that of the limit or of the frontend.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Place is a rule's place in its frontend's configuration, such as rules[2] or default.
	Place string `json:"place,omitempty"`
	// Label is Kind, Name and Place in words.
	Label string `json:"label"`
	// Match describes the conditions. It omits the values of a rule that may be secrets.
	Match string `json:"match"`
	// Class is the class that a rule assigns, if it names one.
	Class string `json:"class,omitempty"`
	// Requests counts descriptors for the rules of Envoy frontends.
	Requests int64 `json:"requests"`
	// Partial is set if proxies with quotas decide further requests without asking.
	Partial bool `json:"partial,omitempty"`
}

// Conditions writes Match with Class.
func (r *MatchRow) Conditions() string {
	if r.Class == "" {
		return r.Match
	}
	return "class " + r.Class + ": " + r.Match
}

// Figure writes Requests.
func (r *MatchRow) Figure() string {
	if r.Partial {
		return NumberWords(float64(r.Requests)) + "+"
	}
	return NumberWords(float64(r.Requests))
}

// Matches returns the page that follows the one whose Next is given, or the first page for "".
func (c *Client) Matches(ctx context.Context, after string) (Matches, error) {
	var query url.Values
	if after != "" {
		query = url.Values{"after": {after}}
	}
	return get[Matches](ctx, c, MatchesPath, query)
}
