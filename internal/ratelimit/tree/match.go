package tree

import (
	"bytes"
	"encoding/binary"
	"strings"
)

// Entry is one key and value of a request's descriptor.
type Entry struct{ Key, Value string }

// Match is the result of looking up one descriptor. It retains the slice of entries that was looked
// up.
type Match struct {
	Limit *Limit // nil if none applies
	// Exempt is set if the descriptor matches a rule that has neither a limit nor children.
	Exempt bool

	domain  string
	entries []Entry
	leaf    *node // the matched node; nil if the request supplied its own limit
	// Bit i of byWildcard is set if entry i matched a wildcard pattern. Bit i of byKey is set if
	// entry i matched by its key alone. If neither bit is set, the entry matched by its exact
	// value.
	byWildcard, byKey uint32
}

// Match finds the limit for a descriptor. It descends the tree one level per entry. At each level
// it chooses the child with the entry's exact value, else the first matching wildcard, else the
// child with only the entry's key. It never backtracks. Only the tree node reached by the last
// entry supplies the limit; limits of its ancestors do not apply.
//
// Match does not allocate, unless an entry is longer than 512 bytes.
func (t *Tree) Match(domain string, entries []Entry) Match {
	m := Match{domain: domain, entries: entries}
	if t == nil {
		return m
	}
	var buf [512 + len("_")]byte
	n := t.domains[domain]
	for i, e := range entries {
		if n == nil {
			break
		}
		id := append(append(append(buf[:0], e.Key...), '_'), e.Value...)
		if exact := n.byID[string(id)]; exact != nil {
			n = exact
		} else if wild := firstMatch(n.wildcards, id); wild != nil {
			n = wild
			m.byWildcard = m.byWildcard | 1<<i
		} else {
			n = n.byID[e.Key]
			m.byKey = m.byKey | 1<<i
		}
	}
	if n != nil && n.limit != nil {
		m.Limit, m.leaf = n.limit, n
	}
	m.Exempt = n != nil && n.limit == nil && len(n.children) == 0
	return m
}

// Override returns the match for a descriptor that supplies its own limit.
func Override(domain string, entries []Entry, limit *Limit) Match {
	return Match{Limit: limit, domain: domain, entries: entries}
}

// AppendCounter appends the counter's name, which consists of the domain and the entries. With
// share_threshold, the wildcard pattern replaces the entry's value. Each string is prefixed with
// its length, so different descriptors never have the same name. The name does not include the time
// unit.
func (m Match) AppendCounter(to []byte) []byte {
	to = appendSized(to, m.domain)
	for i, e := range m.entries {
		if pattern := m.shared(i); pattern != "" {
			e.Value = pattern
		}
		to = appendSized(appendSized(to, e.Key), e.Value)
	}
	return to
}

func appendSized(to []byte, s string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(s))), s...)
}

// AppendMetric appends the name under which envoyproxy/ratelimit keeps the statistics of
// this match, before it replaces the characters that statsd cannot carry.
func (m Match) AppendMetric(to []byte) []byte {
	// An entry appears in the name as key_value, or as key if its value is empty. With
	// detailed_metric, an entry with an empty value appears as key_ instead, unless some entry uses
	// share_threshold.
	alwaysJoin := m.leaf != nil && m.leaf.detailedMetric
	for i := 0; alwaysJoin && i < len(m.entries); i++ {
		alwaysJoin = m.shared(i) == ""
	}
	to = append(to, m.domain...)
	for i, e := range m.entries {
		to = append(append(to, '.'), e.Key...)
		if value := m.metricValue(i); value != "" || alwaysJoin {
			to = append(append(to, '_'), value...)
		}
	}
	return to
}

func (m Match) metricValue(i int) string {
	if pattern := m.shared(i); pattern != "" {
		return pattern
	}
	e := m.entries[i]
	switch {
	case m.leaf == nil || m.leaf.detailedMetric || m.node(i).valueToMetric:
		return e.Value
	case m.byWildcard&(1<<i) != 0:
		return m.pattern(i)
	case m.byKey&(1<<i) != 0:
		return ""
	default:
		return e.Value
	}
}

// shared returns the wildcard pattern that entry i matched if that pattern has share_threshold,
// which makes all matching values share one counter. Otherwise it returns "".
func (m Match) shared(i int) string {
	if m.leaf == nil || m.byWildcard&(1<<i) == 0 || !m.node(i).shareThreshold {
		return ""
	}
	return m.pattern(i)
}

// pattern is the wildcard that entry i matched, without the entry's key.
func (m Match) pattern(i int) string {
	id := m.node(i).id
	if rest, ok := strings.CutPrefix(id, m.entries[i].Key); ok && strings.HasPrefix(rest, "_") {
		return rest[1:]
	}
	return id
}

// node returns the descriptor that entry i matched.
func (m Match) node(i int) *node {
	n := m.leaf
	for range len(m.entries) - 1 - i {
		n = n.parent
	}
	return n
}

// wildcard is a descriptor's ID, split at each *.
type wildcard struct {
	first, last []byte
	middle      [][]byte
	node        *node
}

func newWildcard(n *node) wildcard {
	parts := bytes.Split([]byte(n.id), []byte("*"))
	end := len(parts) - 1
	return wildcard{first: parts[0], middle: parts[1:end], last: parts[end], node: n}
}

func firstMatch(wildcards []wildcard, id []byte) *node {
	for i := range wildcards {
		if wildcards[i].matches(id) {
			return wildcards[i].node
		}
	}
	return nil
}

func (w *wildcard) matches(id []byte) bool {
	id, ok := bytes.CutPrefix(id, w.first)
	if ok {
		id, ok = bytes.CutSuffix(id, w.last)
	}
	for i := 0; ok && i < len(w.middle); i++ {
		_, id, ok = bytes.Cut(id, w.middle[i])
	}
	return ok
}
