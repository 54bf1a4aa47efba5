package overview

import (
	"math"

	"github.com/subak-io/subak/internal/model/api"
)

// Bounds on the parts of a report, which every node sends every second or two while somebody looks.
const (
	// CellsMax is the number of cells in a report, apart from those of the limit that was asked for.
	CellsMax = 20
	// SignsMax is the number of its EmptyKeys, and of its Proxies.
	SignsMax    = 8
	alarmsMax   = 8
	namesMax    = 16
	wordsLength = 700
)

// Report is one node's contribution to an overview. Nodes exchange its JSON.
type Report struct {
	Node string `json:"-"`
	// Requests counts each request once.
	Requests api.Rates `json:"requests,omitzero"`
	Cells    []Cell    `json:"cells,omitempty"`
	// ProxiesRepeat is set if the node refuses keys for proxies, which repeat such a refusal without reporting it.
	ProxiesRepeat bool `json:"proxies_repeat,omitempty"`
	// Latest is the limit that last refused a notable part of its requests, LatestSeconds ago.
	Latest        Subject `json:"latest,omitzero"`
	LatestSeconds int     `json:"latest_s,omitempty"`
	// Series is the traffic of the limit that was asked for.
	Series Series `json:"series,omitzero"`
	// SeriesSeconds is how long the node has been recording.
	SeriesSeconds int    `json:"series_s,omitempty"`
	Health        Health `json:"health,omitzero"`
	// EmptyKeys and Proxies are signs that a limit counts other requests than were meant.
	EmptyKeys []EmptyKey `json:"empty_keys,omitempty"`
	Proxies   []Proxy    `json:"proxies,omitempty"`
}

// Subject is a limit.
type Subject struct {
	Kind api.LimitKind `json:"kind,omitempty"`
	Name string        `json:"name,omitempty"`
}

// Cell is what one limit refuses of one class or key, for one cause, at one node.
type Cell struct {
	Subject
	Class string `json:"class,omitempty"`
	Key   Key    `json:"key,omitzero"`
	Cause string `json:"cause"`
	// Allowed describes the amounts of a key limit, which the node that judges may not know.
	Allowed string `json:"allowed,omitempty"`
	Shadow  bool   `json:"shadow,omitempty"`
	// Unit is "" for requests.
	Unit    string  `json:"unit,omitempty"`
	Refused float64 `json:"refused"`
	// Offered is the traffic that Refused is a part of: that of the class, or else that of the limit.
	Offered float64 `json:"offered"`
}

// Key identifies a key of a key limit.
type Key struct {
	Fingerprint string `json:"fingerprint"`
	Text        string `json:"text,omitempty"` // "" if the key may be a secret
	Empty       bool   `json:"empty,omitempty"`
	Listed      bool   `json:"listed,omitempty"` // the key has an amount of its own
}

// Weight ranks cells. An amount in bytes or tokens cannot be compared with requests, so it counts as
// at most one request a second.
func (c *Cell) Weight() float64 {
	if c.Unit != "" {
		return c.Refused / max(c.Offered, c.Refused)
	}
	return c.Refused
}

// Series has a limit's rates in equal intervals, newest first. The rates beyond its end are zero.
type Series struct {
	Admitted []float64 `json:"admitted,omitempty"`
	Refused  []float64 `json:"refused,omitempty"`
}

// Notable reports whether the refusals are more than bursts and rounding explain.
func Notable(refused, offered float64) bool { return refused > 0.01*offered }

// CountOnce returns the requests that a node has admitted and refused, given those that arrived and
// the decisions of each limit.
//
// The request path counts only for each limit, and a request may be subject to several. So each total
// lies between the largest figure of one limit, which is right if all limits see the same requests, and
// the sum over the limits, which is right if none do. The arrivals decide where in between: whatever was
// not admitted was refused, and the reverse.
func CountOnce(arrived float64, limits []api.Rates) api.Rates {
	var least, most api.Rates
	for _, l := range limits {
		least = api.Rates{Admitted: max(least.Admitted, l.Admitted), Refused: max(least.Refused, l.Refused)}
		most.Add(l)
	}
	refused := clamp(arrived-least.Admitted, least.Refused, most.Refused)
	return api.Rates{Admitted: clamp(arrived-refused, least.Admitted, most.Admitted), Refused: refused}
}

func clamp(x, least, most float64) float64 { return min(max(x, least), most) }

// Round keeps four digits of a rate, which keeps its JSON short.
func Round(x float64) float64 {
	if x <= 0 {
		return 0
	}
	digits := 3 - int(math.Floor(math.Log10(x)))
	if digits <= 0 {
		return math.Round(x)
	}
	return math.Round(x*math.Pow10(digits)) / math.Pow10(digits)
}
