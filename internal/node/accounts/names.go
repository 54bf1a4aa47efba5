package accounts

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Rows carry the ids of tenants, so a node does not know the name of a tenant that calls only its
// peers. When it is to show one, it asks a node that the tenant calls. Names travel only between
// nodes that both have usage.names. An id is the hash of its name, so an answer cannot be wrong.

const (
	// namesMethod takes a list of ids and returns a list of names, both as JSON. v0.3.0 sends the same
	// JSON in parcels.
	namesMethod      = "accounts.names"
	namesPerQuestion = 256
	namesKept        = 4096
	// namesTimeout is how long `subak top` waits for the answers. It waits only namesPatience for a
	// parcel, because an older node without usage.names sends none.
	namesTimeout  = 1500 * time.Millisecond
	namesPatience = 500 * time.Millisecond
	namesRetry    = 10 * time.Second
)

// names is the names that were asked for. It is safe for concurrent use.
type names struct {
	deps Deps
	call peer.Fallback

	mu    sync.Mutex
	asked map[epoch.TenantID]askedName
}

type askedName struct {
	name string // empty until it is answered
	at   time.Time
}

func newNames(deps Deps) *names {
	n := &names{deps: deps}
	n.call = peer.Fallback{Method: namesMethod, Numbering: peer.Unnumbered, Send: func(to string, _ uint64, question []byte) {
		deps.Calls.Do(func(t loop.Turn) { t.Core.Chunked().Send(to, chunked.NameRequests, question) })
	}}
	deps.RPC.Handle(namesMethod, func(_ context.Context, _ string, question []byte) ([]byte, error) {
		return loop.Query(deps.Calls, func(t loop.Turn) ([]byte, error) { return n.answer(t.Core, question) })
	})
	return n
}

// listen connects the parcels of a new core.
func (n *names) listen(t loop.Turn) {
	if !n.deps.Config.Usage.Names {
		return
	}
	c := t.Core
	c.Chunked().Handle(chunked.NameResponses, func(_ int64, from string, answer []byte) {
		n.hear(answer) // an answer that is too late for its call still serves the next look
		n.call.Deliver(from, peer.Whole(0, answer))
	})
	c.Chunked().Handle(chunked.NameRequests, func(_ int64, from string, question []byte) {
		if answer, err := n.answer(c, question); err == nil {
			c.Chunked().Send(from, chunked.NameResponses, answer)
		}
	})
}

// answer returns the names that this node knows. Loop only.
func (n *names) answer(c *core.Core, question []byte) ([]byte, error) {
	if !n.deps.Config.Usage.Names {
		return nil, errors.New("usage.names is off at this node")
	}
	var ids []epoch.TenantID
	if json.Unmarshal(question, &ids) != nil || len(ids) > namesPerQuestion {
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

func (n *names) hear(value []byte) {
	var found [][]byte
	if json.Unmarshal(value, &found) != nil || len(found) > namesPerQuestion {
		n.deps.Drops.Count("names-malformed")
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range found {
		name := enforce.TenantLabel(string(text))
		if x, ok := n.asked[epoch.IDOf(name)]; ok {
			n.asked[epoch.IDOf(name)] = askedName{name, x.at}
		}
	}
}

// fetch asks for the names that it does not have, each at its node, and waits briefly.
func (n *names) fetch(nodeOf map[epoch.TenantID]string) {
	var calls sync.WaitGroup
	for node, ids := range n.questions(nodeOf) {
		calls.Go(func() {
			question, _ := json.Marshal(ids) // ids always encode
			timing := peer.Timing{Timeout: namesTimeout, Attempts: 1, Interval: namesPatience}
			if answer, err := n.call.Call(context.Background(), n.deps.RPC, node, question, timing); err == nil {
				n.hear(answer)
			}
		})
	}
	calls.Wait()
}

func (n *names) questions(nodeOf map[epoch.TenantID]string) map[string][]epoch.TenantID {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.asked == nil || len(n.asked) > namesKept {
		n.asked = map[epoch.TenantID]askedName{}
	}
	questions := map[string][]epoch.TenantID{}
	for id, node := range nodeOf {
		if x := n.asked[id]; x.name == "" && time.Since(x.at) > namesRetry && len(questions[node]) < namesPerQuestion {
			n.asked[id], questions[node] = askedName{at: time.Now()}, append(questions[node], id)
		}
	}
	return questions
}

func (n *names) of(id epoch.TenantID) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.asked[id].name
}
