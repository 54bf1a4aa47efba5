package accounts

import (
	"encoding/json"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core/parcel"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/node/loop"
)

// Rows carry the ids of tenants, so a node does not know the name of a tenant that calls only its
// peers. When it is to show one, it asks a node that the tenant calls. Names travel only between
// nodes that both have usage.names. An id is the hash of its name, so an answer cannot be wrong.

const (
	namesPerQuestion = 256
	namesKept        = 4096
	// namesPatience is how long `subak top` waits for the answers. Older nodes give none.
	namesPatience = 500 * time.Millisecond
	namesRetry    = 10 * time.Second
)

// names is the names that were asked for. It is safe for concurrent use.
type names struct {
	deps Deps

	mu    sync.Mutex
	asked map[epoch.TenantID]askedName
}

type askedName struct {
	name string // empty until it is answered
	at   time.Time
}

// listen connects a new core.
func (n *names) listen(t loop.Turn) {
	if !n.deps.Config.Usage.Names {
		return
	}
	c := t.Core
	c.Parcels().Handle(parcel.NameAnswers, n.hear)
	c.Parcels().Handle(parcel.NameQuestions, func(_ int64, from string, value []byte) {
		var ids []epoch.TenantID
		if json.Unmarshal(value, &ids) != nil || len(ids) > namesPerQuestion {
			n.deps.Drops.Count("names-malformed")
			return
		}
		var found [][]byte // a name need not be UTF-8
		for _, id := range ids {
			if name := c.Accounts().TenantName(id); name != "" {
				found = append(found, []byte(name))
			}
		}
		send(c.Parcels(), from, parcel.NameAnswers, found)
	})
}

func send[T any](post *parcel.Post, to string, tag parcel.Tag, list []T) {
	if value, err := json.Marshal(list); err == nil {
		post.Send(to, tag, value)
	}
}

func (n *names) hear(_ int64, _ string, value []byte) {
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
	questions := n.questions(nodeOf)
	if len(questions) == 0 {
		return
	}
	n.deps.Calls.Ask(func(t loop.Turn) {
		for node, ids := range questions {
			send(t.Core.Parcels(), node, parcel.NameQuestions, ids)
		}
	})
	start := time.Now()
	for _, ids := range questions {
		for _, id := range ids {
			for n.of(id) == "" && time.Since(start) < namesPatience {
				time.Sleep(loop.HandoverPoll)
			}
		}
	}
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
