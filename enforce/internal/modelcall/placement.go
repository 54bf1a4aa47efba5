package modelcall

import (
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/internal/incoming"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// pin restricts a request to the backend that stores an object which the request names. It returns
// false if the listener no longer has that backend.
//
// The backend may belong to another rule, because a request that fetches an object does not name
// the model that created it. A call to a model never leaves its rule's backends, since it would
// evade their budgets. It stays unpinned, and succeeds if they share the object's account.
func (c *Call) pin(in *incoming.Request, id proxy.BackendID) bool {
	callsModel := c.request != nil && !c.request.Free && c.request.Model != ""
	for _, byURL := range [...]bool{false, true} {
		if index, ok := in.Backends.Proxy.Find(id, byURL); ok {
			in.Placement = proxy.Pin(index)
			return true
		}
		for i := range c.BackendSets {
			if index, ok := c.BackendSets[i].Proxy.Find(id, byURL); ok {
				if !callsModel {
					other := c.BackendSets[i]
					other.Tenant = in.Backends.Tenant
					in.Backends, in.Placement = &other, proxy.Pin(index)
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
func followConversation(r *http.Request, in *incoming.Request) {
	if in.Body == nil || in.Parsed.Problem != "" || !in.Backends.Several || in.Placement != (proxy.Placement{}) {
		return
	}
	if conversation := llm.Conversation(r, in.Parsed.Team, in.Body.Bytes()); conversation != 0 {
		prefer(in, proxy.Affinity(conversation))
	}
}

func prefer(in *incoming.Request, at proxy.Placement) {
	in.Placement, in.PreferUntil = at, time.Now().Add(affinityWait)
}

// failsOver reports whether the request may be retried at another backend even after one has
// responded.
func (c *Call) failsOver(in *incoming.Request) bool {
	if in.Backends.Accounts { // another backend has another API key
		return true
	}
	ask := c.request
	if !in.Backends.Several || ask == nil || ask.Free {
		return false
	}
	return ask.API != llm.Other || ask.Model != "" // a known API or a model's name shows that it is a model call
}

// keepForFailover buffers a body that no limit has needed, so that the request can go to another
// provider account. It returns false if it has set in.Problem.
func (c *Call) keepForFailover(w http.ResponseWriter, r *http.Request, in *incoming.Request) bool {
	if in.Parsed.Problem != "" || !in.Backends.Accounts || in.Denied || r.ContentLength > proxy.BodyMax || mayBeUnbounded(r) {
		return true
	}
	return in.BufferBody(c.Proxy, w, r)
}
