package accounts

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/tenant"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Gossip messages identify tenants only by ID, so a node lacks the name of a tenant that sends all
// its requests to other nodes. To display such a name, the node requests it from one of those
// nodes. Names are exchanged only if both nodes set usage.names. An ID is the hash of the name, so
// a response cannot assign a wrong name to an ID.

const (
	// namesMethod is the RPC that takes a list of tenant IDs and returns a list of names, both as
	// JSON.
	namesMethod     = "accounts.names"
	namesPerRequest = 256
	namesKept       = 4096
	// namesTimeout is how long `subak top` waits for peers to return tenant names.
	namesTimeout = 1500 * time.Millisecond
	namesRetry   = 10 * time.Second
)

// nameResolver fetches tenant names from peers and caches them. It is safe for concurrent use.
type nameResolver struct {
	deps Deps

	mu    sync.Mutex
	cache map[epoch.TenantID]cachedName
}

type cachedName struct {
	name string // empty until a response arrives
	at   time.Time
}

func newNameResolver(deps Deps) *nameResolver {
	n := &nameResolver{deps: deps}
	deps.RPC.Handle(namesMethod, func(_ context.Context, _ string, request []byte) ([]byte, error) {
		return loop.Query(deps.Calls, func(t loop.Turn) ([]byte, error) { return n.respond(t.Core, request) })
	})
	return n
}

// respond returns the requested tenant names that this node has. Call it only on the main loop.
func (n *nameResolver) respond(c *core.Core, request []byte) ([]byte, error) {
	if !n.deps.Config.Usage.Names {
		return nil, errors.New("usage.names is off at this node")
	}
	var ids []epoch.TenantID
	if json.Unmarshal(request, &ids) != nil || len(ids) > namesPerRequest {
		n.deps.Drops.Count("names-malformed")
		return nil, errors.New("the list of tenant ids is malformed")
	}
	var found [][]byte // a name need not be UTF-8
	for _, id := range ids {
		if name := c.Accounts().TenantName(id); name != "" {
			found = append(found, []byte(name))
		}
	}
	return json.Marshal(found)
}

func (n *nameResolver) receive(value []byte) {
	var found [][]byte
	if json.Unmarshal(value, &found) != nil || len(found) > namesPerRequest {
		n.deps.Drops.Count("names-malformed")
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range found {
		name := tenant.Label(string(text))
		if x, ok := n.cache[epoch.IDOf(name)]; ok {
			n.cache[epoch.IDOf(name)] = cachedName{name, x.at}
		}
	}
}

// fetch requests the tenant names that are not cached, and waits briefly for the responses. nodeOf
// maps each tenant to the node to query.
func (n *nameResolver) fetch(nodeOf map[epoch.TenantID]string) {
	var calls sync.WaitGroup
	for node, ids := range n.requests(nodeOf) {
		calls.Go(func() {
			request, _ := json.Marshal(ids) // cannot fail
			ctx, cancel := context.WithTimeout(context.Background(), namesTimeout)
			defer cancel()
			if response, err := n.deps.RPC.Call(ctx, node, namesMethod, request); err == nil {
				n.receive(response)
			}
		})
	}
	calls.Wait()
}

func (n *nameResolver) requests(nodeOf map[epoch.TenantID]string) map[string][]epoch.TenantID {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cache == nil || len(n.cache) > namesKept {
		n.cache = map[epoch.TenantID]cachedName{}
	}
	requests := map[string][]epoch.TenantID{}
	for id, node := range nodeOf {
		if x := n.cache[id]; x.name == "" && time.Since(x.at) > namesRetry && len(requests[node]) < namesPerRequest {
			n.cache[id] = cachedName{at: time.Now()}
			requests[node] = append(requests[node], id)
		}
	}
	return requests
}

func (n *nameResolver) of(id epoch.TenantID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cache[id].name
}
