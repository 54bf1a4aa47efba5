package keyadmin

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"
)

var errNoLimits = errors.New("this node has no key limits")

// query is a read-only RPC with a JSON request and response, which a node can also ask itself.
type query[Request, Response any] struct {
	deps    *Deps
	method  string
	timeout time.Duration
	answer  func(Request) (Response, error)
}

// newQuery registers answer as the handler of an RPC method.
func newQuery[Request, Response any](deps *Deps, method string, timeout time.Duration, answer func(Request) (Response, error)) query[Request, Response] {
	deps.RPC.Handle(method, func(_ context.Context, _ string, body []byte) ([]byte, error) {
		var request Request
		if err := json.Unmarshal(body, &request); err != nil {
			return nil, err
		}
		response, err := answer(request)
		if err != nil {
			return nil, err
		}
		return json.Marshal(response)
	})
	return query[Request, Response]{deps, method, timeout, answer}
}

func (q *query[Request, Response]) ask(ctx context.Context, node string, request Request) (response Response, err error) {
	if node == q.deps.Name {
		return q.answer(request)
	}
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	body, err := json.Marshal(request)
	if err == nil {
		body, err = q.deps.RPC.Call(ctx, node, q.method, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	return response, err
}

// askAll asks the nodes concurrently, and returns the names and responses of those that responded.
func (q *query[Request, Response]) askAll(ctx context.Context, nodes []string, request Request) (responded []string, responses []Response) {
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, node := range nodes {
		calls.Go(func() {
			if response, err := q.ask(ctx, node, request); err == nil {
				mu.Lock()
				defer mu.Unlock()
				responded, responses = append(responded, node), append(responses, response)
			}
		})
	}
	calls.Wait()
	return responded, responses
}

// liveNodes returns this node and its live peers.
func (mgr *Manager) liveNodes() []string { return append([]string{mgr.deps.Name}, mgr.deps.Peers()...) }
