package keyadmin

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/ratelimit"
)

// Nodes tell each other their most refused keys only while somebody looks.

// topMethod has an empty request. Its response is the parts of the answer, each encoded as a msgpack bin.
const topMethod = "keys.top"

// v0.3.0 sends each part in a datagram. These are the first bytes, above those of package overrides.
// msgpack follows.
const (
	kindTopRequest  = 64 // a number
	kindTopResponse = 65 // a part, and then its keys
)

const (
	// keysInPart fit a packet, with the longest addresses.
	keysInPart = 15
	maxParts   = policy.MaxLimits * (api.RefusedKeysMax/keysInPart + 1)
	// topTimeout is how long the answers are waited for.
	topTimeout = 1500 * time.Millisecond
	// A silent peer of v0.3.0 is asked topAttempts times, topRetryInterval apart. That is above most round trips.
	topAttempts      = 2
	topRetryInterval = 400 * time.Millisecond
	// topCacheTTL is how long the answers are used again, however many people look.
	topCacheTTL = time.Second
)

// part is one packet of a node's answer.
type part struct {
	_msgpack     struct{} `msgpack:",as_array"` //nolint:unused // msgpack reads the tag
	Number       uint64
	Index, Parts uint16
	Scope        uint32 // of the limit
	Refusals     int64  // of all its keys; in its first part only
	keys         []RefusedKey
}

// coversRateLimit is a part that says that its sender applies overrides to the limits of ratelimit.
// Version 0.3.0 confirms such an override and ignores it. It also ignores this part, whose scope no limit has.
func coversRateLimit() part { return part{Refusals: 1} }

// withoutRateLimit returns the nodes whose answers lack that part, sorted.
func withoutRateLimit(responses map[string][]part) (nodes []string) {
	for node, parts := range responses {
		if !slices.ContainsFunc(parts, func(p part) bool { return p.Scope == 0 && p.Refusals == coversRateLimit().Refusals }) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// topQuery gathers the answers of the peers.
type topQuery struct {
	call      peer.Fallback
	running   chan struct{} // full while a caller asks; guards the two below
	at        time.Time
	responses map[string][]part // by node
}

// initTopQuery lets the desk ask and answer.
func (d *Manager) initTopQuery() {
	d.topQuery.running = make(chan struct{}, 1)
	d.topQuery.call = peer.Fallback{Method: topMethod, Numbering: peer.NumberPerAttempt, Send: func(to string, number uint64, _ []byte) {
		request, _ := msgpack.Marshal(number) // a number always fits
		d.deps.Send(to, append([]byte{kindTopRequest}, request...))
	}}
	d.deps.RPC.Handle(topMethod, func(context.Context, string, []byte) (response []byte, _ error) {
		for _, encoded := range d.encodedParts(0) {
			response = append(response, asBin(encoded)...)
		}
		return response, nil
	})
}

// parts returns this node's answer. It has a part even if nothing was refused.
func (d *Manager) parts(limits *catalog) (parts []part) {
	parts = append(parts, coversRateLimit())
	for _, name := range d.Limits() {
		e := limits.entry(name)
		if e == nil {
			continue
		}
		all, top := d.Top(name, api.RefusedKeysMax)
		for some := range slices.Chunk(top, keysInPart) {
			parts, all = append(parts, part{Scope: e.Scope(), Refusals: all, keys: some}), 0
		}
	}
	return parts[:min(len(parts), maxParts)]
}

// encodedParts returns this node's answer to the request with a number.
func (d *Manager) encodedParts(number uint64) (encoded [][]byte) {
	parts := d.parts(d.catalog())
	for i, p := range parts {
		p.Number, p.Index, p.Parts = number, uint16(i), uint16(len(parts))
		var out bytes.Buffer
		enc := msgpack.NewEncoder(&out)
		_ = enc.Encode(&p) // a bytes.Buffer takes everything
		for _, k := range p.keys {
			_ = enc.EncodeMulti(k.Hash, k.Refusals, k.Address)
		}
		encoded = append(encoded, out.Bytes())
	}
	return encoded
}

func asBin(encoded []byte) []byte {
	bin, _ := msgpack.Marshal(encoded) // bytes always fit
	return bin
}

func decodePart(encoded []byte) (p part, ok bool) {
	in := bytes.NewReader(encoded)
	dec := msgpack.NewDecoder(in)
	err := dec.Decode(&p)
	for err == nil && in.Len() > 0 && len(p.keys) < keysInPart {
		var k RefusedKey
		err = dec.DecodeMulti(&k.Hash, &k.Refusals, &k.Address)
		p.keys = append(p.keys, k)
	}
	return p, err == nil && p.Index < p.Parts && p.Parts <= maxParts
}

// decodeResponse returns nil if a response of topMethod is malformed.
func decodeResponse(response []byte) (parts []part) {
	in := bytes.NewReader(response)
	for dec := msgpack.NewDecoder(in); in.Len() > 0 && len(parts) < maxParts; {
		size, err := dec.DecodeBytesLen()
		if err != nil || size < 0 || size > in.Len() {
			return nil
		}
		encoded := make([]byte, size)
		_ = dec.ReadFull(encoded) // that many bytes are there
		p, ok := decodePart(encoded)
		if !ok {
			return nil
		}
		parts = append(parts, p)
	}
	return parts
}

// receiveTop takes a datagram of v0.3.0.
func (d *Manager) receiveTop(from string, packet []byte) {
	switch kind, body := packet[0], packet[1:]; kind {
	case kindTopRequest:
		var number uint64
		if msgpack.Unmarshal(body, &number) != nil {
			return
		}
		for _, encoded := range d.encodedParts(number) {
			d.deps.Send(from, append([]byte{kindTopResponse}, encoded...))
		}
	case kindTopResponse:
		if p, ok := decodePart(body); ok {
			d.topQuery.call.Deliver(from, peer.Fragment{Number: p.Number, Index: int(p.Index), Count: int(p.Parts), Data: asBin(body)})
		}
	}
}

// queryPeers returns the answers of the live nodes.
func (d *Manager) queryPeers(ctx context.Context) map[string][]part {
	c := &d.topQuery
	c.running <- struct{}{}
	defer func() { <-c.running }()
	if time.Since(c.at) < topCacheTTL {
		return c.responses
	}
	ctx = context.WithoutCancel(ctx) // others will use the result, so it must not end with this caller
	peers := d.deps.Peers()
	responses := make([][]part, len(peers))
	var calls sync.WaitGroup
	for i, name := range peers {
		calls.Go(func() {
			timing := peer.Timing{Timeout: topTimeout, Attempts: topAttempts, Interval: topRetryInterval}
			if response, err := c.call.Call(ctx, d.deps.RPC, name, nil, timing); err == nil {
				responses[i] = decodeResponse(response)
			}
		})
	}
	calls.Wait()
	c.at, c.responses = time.Now(), map[string][]part{}
	for i, parts := range responses {
		if parts != nil {
			c.responses[peers[i]] = parts
		}
	}
	return c.responses
}

// MostRefused implements web.KeyAdmin.
func (d *Manager) MostRefused(ctx context.Context, name string, top int) (api.RefusedKeys, error) {
	limits, out := d.catalog(), api.RefusedKeys{Minutes: RefusalMinutes, Nodes: 1, Limits: []api.LimitRefused{}}
	if name != "" && limits.entry(name) == nil {
		return out, limits.noSuchLimit()
	}
	if limits.empty() {
		return out, nil
	}
	responses := d.queryPeers(ctx)
	out.Nodes, out.Missing = len(responses)+1, d.missingNodes(slices.Collect(maps.Keys(responses)))
	all := slices.Concat(append(slices.Collect(maps.Values(responses)), d.parts(limits))...)
	for _, e := range limits.entries() {
		if name == "" || name == e.Name {
			out.Limits = append(out.Limits, sumUp(e, all, top))
		}
	}
	for _, rule := range rulesToList(limits, name, all) {
		l := sumUp(rule.Entry, all, top)
		if l.Hidden = !rule.Public(); rule.IsDomain() {
			l.Limit = ownLimit
		}
		out.Limits = append(out.Limits, l)
	}
	return out, nil
}

// rulesToList returns the limits of ratelimit that have refusals, or the first few if none has. A name
// selects one limit, or those of a domain.
func rulesToList(limits *catalog, name string, parts []part) (rules []*ratelimit.Rule) {
	refusing := map[uint32]bool{}
	for _, p := range parts {
		refusing[p.Scope] = true
	}
	var idle []*ratelimit.Rule
	for path, rule := range limits.rules() {
		if name != "" && path != name && !strings.HasPrefix(path, name+".") {
			continue
		}
		if scope := limits.sums.Scope(path); refusing[scope] {
			rules, refusing[scope] = append(rules, rule()), false // two listeners may have the same files
		} else if len(idle) < listedMax && !rule().IsDomain() {
			idle = append(idle, rule())
		}
	}
	if rules == nil {
		return idle
	}
	return rules
}

// sumUp adds the parts of all nodes that are about one limit.
func sumUp(e *keylimit.Entry, parts []part, top int) api.LimitRefused {
	l := api.LimitRefused{Name: e.Name, Per: e.DescribeKey(), Limit: e.Default.Format(e.Unit), Shadow: e.Shadow, Keys: []api.RefusedKey{}}
	sums, nodes, scope := map[uint64]RefusedKey{}, map[uint64]int{}, e.Scope()
	for _, p := range parts {
		if p.Scope != scope {
			continue
		}
		l.Refusals += p.Refusals
		for _, k := range p.keys {
			k.Refusals, k.Address = k.Refusals+sums[k.Hash].Refusals, cmp.Or(k.Address, sums[k.Hash].Address)
			sums[k.Hash] = k
			nodes[k.Hash]++
		}
	}
	for _, k := range MostRefused(slices.Collect(maps.Values(sums)), top) {
		row := api.RefusedKey{Fingerprint: api.Fingerprint(e.Name, k.Hash), Address: k.Address, Empty: k.Hash == e.Hash(nil).ID, Refusals: k.Refusals, Nodes: nodes[k.Hash]}
		if allowed, _ := e.AllowedFor(e.ByID(k.Hash), ""); allowed != &e.Default {
			row.Limit = allowed.Format(e.Unit)
		}
		l.Keys = append(l.Keys, row)
	}
	return l
}
