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

	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/base/protocol"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/ratelimit"
)

// This file collects the most refused keys from all nodes. Nodes exchange them only on demand.

// topMethod is the RPC that returns a node's most refused keys. The request is empty. The response
// is a sequence of parts, each encoded as a msgpack bin.
const topMethod = "keys.top"

const (
	// keysInPart is the most keys that a receiver decodes of one part.
	keysInPart = 15
	maxParts   = policy.MaxLimits * (api.RefusedKeysMax/keysInPart + 1)
	// topTimeout is how long a query waits for the peers' responses.
	topTimeout = 1500 * time.Millisecond
	// topCacheTTL is how long the responses are cached, which bounds the traffic regardless of the
	// number of viewers.
	topCacheTTL = time.Second
)

// part is one piece of a node's response. It lists refused keys of one limit.
type part struct {
	_msgpack     struct{} `msgpack:",as_array"` //nolint:unused // msgpack reads the tag
	Number       uint64   // always 0
	Index, Parts uint16
	Scope        uint32 // identifies the limit
	Refusals     int64  // the total over all keys; set only in the limit's first part
	keys         []RefusedKey
}

// topQuery collects and caches the peers' most refused keys.
type topQuery struct {
	running   chan struct{} // a semaphore, held during a query; guards the two fields below
	at        time.Time
	responses map[string][]part // by node
}

// initTopQuery registers the RPC handler.
func (mgr *Manager) initTopQuery() {
	mgr.topQuery.running = make(chan struct{}, 1)
	mgr.deps.RPC.Handle(topMethod, func(context.Context, string, []byte) ([]byte, error) {
		return encodeResponse(mgr.parts(mgr.catalog())), nil
	})
}

// parts returns this node's most refused keys, split into parts. The first part belongs to no limit,
// so that the response is not empty even if nothing was refused.
func (mgr *Manager) parts(limits *catalog) (parts []part) {
	parts = append(parts, part{Refusals: protocol.CoversRateLimit})
	for _, name := range mgr.Limits() {
		e := limits.entry(name)
		if e == nil {
			continue
		}
		all, top := mgr.Top(name, api.RefusedKeysMax)
		for some := range slices.Chunk(top, keysInPart) {
			parts, all = append(parts, part{Scope: e.Scope(), Refusals: all, keys: some}), 0
		}
	}
	return parts[:min(len(parts), maxParts)]
}

// encodeResponse returns a response of topMethod.
func encodeResponse(parts []part) (response []byte) {
	for i, p := range parts {
		p.Index = uint16(i)
		p.Parts = uint16(len(parts))
		var out bytes.Buffer
		enc := msgpack.NewEncoder(&out)
		_ = enc.Encode(&p) // writes to a bytes.Buffer cannot fail
		for _, k := range p.keys {
			_ = enc.EncodeMulti(k.Hash, k.Refusals, k.Address)
		}
		bin, _ := msgpack.Marshal(out.Bytes()) // encoding bytes cannot fail
		response = append(response, bin...)
	}
	return response
}

func decodePart(encoded []byte) (p part, ok bool) {
	rest, err := decode.Next(encoded, &p)
	for err == nil && len(rest) > 0 && len(p.keys) < keysInPart {
		var k RefusedKey
		rest, err = decode.Next(rest, &k.Hash, &k.Refusals, &k.Address)
		p.keys = append(p.keys, k)
	}
	return p, err == nil && p.Index < p.Parts && p.Parts <= maxParts
}

// decodeResponse returns nil if a response of topMethod is malformed.
func decodeResponse(response []byte) (parts []part) {
	for len(response) > 0 && len(parts) < maxParts {
		var encoded []byte
		var err error
		if response, err = decode.Next(response, &encoded); err != nil {
			return nil
		}
		p, ok := decodePart(encoded)
		if !ok {
			return nil
		}
		parts = append(parts, p)
	}
	return parts
}

// queryPeers returns the responses of the live peers, from the cache if it is fresh.
func (mgr *Manager) queryPeers(ctx context.Context) map[string][]part {
	c := &mgr.topQuery
	c.running <- struct{}{}
	defer func() { <-c.running }()
	if time.Since(c.at) < topCacheTTL {
		return c.responses
	}
	// The result is shared, so one caller's cancellation must not truncate it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), topTimeout)
	defer cancel()
	peers := mgr.deps.Peers()
	responses := make([][]part, len(peers))
	var calls sync.WaitGroup
	for i, name := range peers {
		calls.Go(func() {
			if response, err := mgr.deps.RPC.Call(ctx, name, topMethod, nil); err == nil {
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
func (mgr *Manager) MostRefused(ctx context.Context, name string, top int) (api.RefusedKeys, error) {
	limits, out := mgr.clusterCatalog(ctx, name), api.RefusedKeys{Minutes: RefusalMinutes, Nodes: 1, Limits: []api.LimitRefused{}}
	if name != "" && limits.entry(name) == nil {
		return out, limits.noSuchLimit()
	}
	if limits.empty() {
		return out, nil
	}
	var surveying sync.WaitGroup
	surveying.Go(func() { out.Floods = mgr.collectFloods(ctx, limits, name) })
	responses := mgr.queryPeers(ctx)
	surveying.Wait()
	out.Nodes, out.Missing = len(responses)+1, mgr.missingNodes(slices.Collect(maps.Keys(responses)))
	all := slices.Concat(append(slices.Collect(maps.Values(responses)), mgr.parts(limits))...)
	for _, e := range limits.entries() {
		if name == "" || name == e.Name {
			out.Limits = append(out.Limits, sumUp(e, all, top))
		}
	}
	for _, rule := range rulesToList(limits, name, all) {
		l := sumUp(rule.Entry, all, top)
		l.Hidden = !rule.Public()
		if rule.IsDomain() {
			l.Limit, l.Terms = ownLimit, ownLimit
		}
		out.Limits = append(out.Limits, l)
	}
	return out, nil
}

// rulesToList returns the ratelimit rules that have refusals, or the first few rules if none has
// any. A non-empty name selects one rule, or all rules of a domain.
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
			rules = append(rules, rule())
			refusing[scope] = false // list a rule once, even if two listeners load the same files
		} else if len(idle) < listedMax && !rule().IsDomain() {
			idle = append(idle, rule())
		}
	}
	if rules == nil {
		return idle
	}
	return rules
}

// sumUp adds up the refusals that all nodes have reported for one limit, and lists its most refused
// keys, at most top of them.
func sumUp(e *keylimit.Entry, parts []part, top int) api.LimitRefused {
	l := api.LimitRefused{Name: e.Name, Per: e.DescribeKey(), Limit: e.DescribeDefault(), Shadow: e.Shadow, Keys: []api.RefusedKey{}}
	l.Terms = e.DescribeTerms(l.Limit, e.File.Len())
	sums := map[uint64]RefusedKey{}
	nodes := map[uint64]int{}
	scope := e.Scope()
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
		row := api.RefusedKey{Fingerprint: api.Fingerprint(e.Name, k.Hash), Address: nameOf(e, k.Hash, k.Address), Empty: k.Hash == e.Hash(nil).ID, Refusals: k.Refusals, Nodes: nodes[k.Hash]}
		if allowed, _ := e.AllowedFor(e.ByID(k.Hash), ""); allowed != &e.Default {
			row.Limit = allowed.Format(e.Unit)
		}
		l.Keys = append(l.Keys, row)
	}
	return l
}
