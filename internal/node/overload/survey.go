// Package overload finds the budgets and keys that the cluster refuses most, and adds up their
// admitted and refused rates by class and by node.
//
// Each node samples its own counters (window.go). The node that an operator asks collects the
// results on demand (survey.go), so nothing is sent while nobody looks. budgets.go does this for
// budgets, and package keyadmin for keys.
//
// A Survey and Budgets are safe for concurrent use.
package overload

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// MaxListed is the number of subjects that a survey lists, and MaxNodes the number of nodes for each.
	MaxListed, MaxNodes = 10, 24
	// ownListed is the number of subjects that a node reports without being asked for them.
	ownListed = 2 * MaxListed

	callTimeout = 1500 * time.Millisecond
	// cacheTTL bounds the traffic between nodes regardless of the number of viewers.
	cacheTTL = time.Second
)

// Subject is a budget, or a key of a key limit.
type Subject struct {
	Name string `json:"name"`
	Key  uint64 `json:"key,omitempty"` // the hash
}

func (s Subject) compare(other Subject) int {
	return cmp.Or(cmp.Compare(s.Name, other.Name), cmp.Compare(s.Key, other.Key))
}

// Report is the recent traffic of a subject at one node.
type Report struct {
	Subject
	Title   string           `json:"title,omitempty"`
	Classes []api.ClassRates `json:"classes"`
	// Weight ranks the subjects. It is 0 without refusals, and is summed over the nodes.
	Weight float64 `json:"weight"`
	// Young is set if the node has counted the subject for less than minSpan.
	Young bool `json:"young,omitempty"`
}

// Cluster is a node's view of the others.
type Cluster struct {
	Name    string
	RPC     *peer.RPC
	Members func() []string // the roster
	Peers   func() []string // the other nodes that are live, in the roster or not
}

// Source supplies a survey with one kind of subject.
type Source struct {
	Method string        // of the RPC
	Span   time.Duration // the period of the reports
	// Reports returns this node's reports, which must include the asked subjects that it knows.
	Reports func(asked []Subject) []Report
	// Describe adds the subject's configuration to its total, and reports whether it is configured.
	Describe func(Subject, *api.Overloaded) bool
}

// Survey collects the reports of all nodes.
type Survey struct {
	cluster Cluster
	source  Source
	query   peer.Query[[]Subject, []Report]

	mu      sync.Mutex // held during a collection; guards the fields below
	leaders []Subject
	asked   []Subject
	result  api.Overload
	at      time.Time
}

// NewSurvey registers the source's RPC method.
func NewSurvey(c Cluster, source Source) *Survey {
	answer := func(asked []Subject) ([]Report, error) {
		asked = asked[:min(len(asked), ownListed)]
		return worthSending(source.Reports(asked), asked), nil
	}
	return &Survey{cluster: c, source: source, query: peer.NewQuery(c.RPC, c.Name, source.Method, callTimeout, answer)}
}

func worthSending(all []Report, asked []Subject) (sent []Report) {
	slices.SortFunc(all, func(a, b Report) int { return cmp.Or(cmp.Compare(b.Weight, a.Weight), a.compare(b.Subject)) })
	for i, r := range all {
		if i < ownListed && r.Weight > 0 || slices.Contains(asked, r.Subject) {
			sent = append(sent, r)
		}
	}
	return sent
}

// Collect returns the subjects that are refused most, followed by those of also that have refusals.
//
// A node that admits a subject's requests but refuses none does not report it unless it is asked to.
// So if the first round finds new subjects, a second one asks for them by name. If a node only then
// begins to count one, a third round follows a second later. In a lasting overload, one round suffices.
func (s *Survey) Collect(ctx context.Context, also ...Subject) api.Overload {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.at) < cacheTTL && containsAll(s.asked, also) {
		return s.result
	}
	ctx = context.WithoutCancel(ctx) // the result is shared, so one caller's cancellation must not truncate it
	peers, before := s.cluster.Peers(), union(s.leaders, also)
	nodes, reports := s.query.AskAll(ctx, append([]string{s.cluster.Name}, peers...), before)
	s.leaders = leaders(reports)
	if s.asked = union(s.leaders, also); !containsAll(before, s.asked) {
		nodes, reports = s.query.AskAll(ctx, nodes, s.asked)
	}
	if slices.ContainsFunc(slices.Concat(reports...), func(r Report) bool { return r.Young && slices.Contains(s.leaders, r.Subject) }) {
		time.Sleep(minSpan)
		nodes, reports = s.query.AskAll(ctx, nodes, s.asked)
	}
	missing := slices.DeleteFunc(slices.Concat(s.cluster.Members(), peers), func(name string) bool { return slices.Contains(nodes, name) })
	slices.Sort(missing)
	s.result = api.Overload{Seconds: int(s.source.Span / time.Second), Nodes: len(nodes), Missing: slices.Compact(missing), List: []api.Overloaded{}}
	for _, subject := range s.asked {
		if sum := total(subject, nodes, reports); sum.Refused > 0 && s.source.Describe(subject, &sum) {
			s.result.List = append(s.result.List, sum)
		}
	}
	s.at = time.Now()
	return s.result
}

func containsAll(list, wanted []Subject) bool { return len(union(list, wanted)) == len(list) }

func union(first, second []Subject) []Subject {
	return slices.Concat(first, slices.DeleteFunc(slices.Clone(second), func(s Subject) bool { return slices.Contains(first, s) }))
}

// leaders returns the subjects with the greatest weights over all nodes.
func leaders(reports [][]Report) []Subject {
	weights := map[Subject]float64{}
	for _, r := range slices.Concat(reports...) {
		if r.Weight > 0 {
			weights[r.Subject] += r.Weight
		}
	}
	all := slices.SortedFunc(maps.Keys(weights), func(a, b Subject) int { return cmp.Or(cmp.Compare(weights[b], weights[a]), a.compare(b)) })
	return all[:min(len(all), MaxListed)]
}

// total adds up the nodes' reports of one subject.
func total(subject Subject, nodes []string, reports [][]Report) api.Overloaded {
	sum := api.Overloaded{Name: subject.Name}
	for i, name := range nodes {
		at := slices.IndexFunc(reports[i], func(r Report) bool { return r.Subject == subject })
		if at < 0 {
			continue
		}
		r := &reports[i][at]
		node := api.NodeRates{Name: name, Classes: r.Classes}
		for _, c := range r.Classes {
			node.Add(c.Rates)
			// Classes are matched by name, because they differ between nodes during a change.
			k := slices.IndexFunc(sum.Classes, func(known api.ClassRates) bool { return known.Name == c.Name })
			if k < 0 {
				k = len(sum.Classes)
				sum.Classes = append(sum.Classes, api.ClassRates{Name: c.Name})
			}
			sum.Classes[k].Add(c.Rates)
		}
		sum.Title = cmp.Or(sum.Title, r.Title)
		sum.Add(node.Rates)
		if node.Rates != (api.Rates{}) {
			sum.Nodes = append(sum.Nodes, node)
		}
	}
	slices.SortFunc(sum.Nodes, func(a, b api.NodeRates) int {
		return cmp.Or(cmp.Compare(b.Refused, a.Refused), cmp.Compare(b.Admitted, a.Admitted), cmp.Compare(a.Name, b.Name))
	})
	sum.MoreNodes = max(0, len(sum.Nodes)-MaxNodes)
	sum.Nodes = sum.Nodes[:len(sum.Nodes)-sum.MoreNodes]
	return sum
}
