package gate

import (
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// pin restricts a request to the backend that stores an object which the request names. It returns
// false if the listener no longer has that backend. Call it between chargesFor and writeBill.
//
// The backend may belong to another rule, because a request that fetches an object does not name
// the model that created it. A call to a model never leaves its rule's backends, since it would
// evade their budgets. It stays unpinned, and succeeds if they share the object's account.
func (g *Gate) pin(c *call, id proxy.BackendID) bool {
	callsModel := c.Parsed.LLM != nil && !c.Parsed.LLM.Free && c.Parsed.LLM.Model != ""
	for _, byURL := range [...]bool{false, true} {
		if index, ok := c.Backends.Proxy.Find(id, byURL); ok {
			c.Placement = proxy.Pin(index)
			return true
		}
		for i := range g.backendSets {
			if index, ok := g.backendSets[i].Proxy.Find(id, byURL); ok {
				if !callsModel {
					other := g.backendSets[i]
					other.Tenant = c.Backends.Tenant
					c.Backends, c.Placement = &other, proxy.Pin(index)
				}
				return true
			}
		}
	}
	return false
}

// affinityWait is how long a conversation waits for its backend's tokens to arrive from other nodes,
// before it goes to another backend.
const affinityWait = time.Second

// followConversation makes a request that has no placement prefer the backend whose prompt cache holds
// its conversation.
func (c *call) followConversation(r *http.Request) {
	if c.Body == nil || c.Parsed.Problem != "" || !c.Backends.Several || c.Placement != (proxy.Placement{}) {
		return
	}
	if conversation := llm.Conversation(r, c.Parsed.Team, c.Body.Bytes()); conversation != 0 {
		c.prefer(proxy.Affinity(conversation))
	}
}

func (c *call) prefer(at proxy.Placement) {
	c.Placement, c.PreferUntil = at, time.Now().Add(affinityWait)
}
